package copiedfiles

import (
	"bytes"
	"context"
	"crypto/sha256"
	"os"
	"sync/atomic"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/sys/userfile"
	"skep/model"
)

// EmptyTemplate is the content of the copy of an empty file.
const EmptyTemplate = `{{""}}`

// readTimeout ends the wait for a network share that hangs.
const readTimeout = time.Second

// Sum returns the hash of the file that a config or secret stands for.
func Sum(data []byte, templating *api.Driver) []byte {
	if templating != nil && string(data) == EmptyTemplate {
		data = nil
	}
	sum := sha256.Sum256(data)
	return sum[:]
}

// Differs reports whether a file has another sum. A missing or unreadable file has no newer settings to apply.
func Differs(path string, sum []byte) bool {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() {
		return false
	}
	if info.Size() > model.MaxConfigSize {
		return true
	}
	data, err := userfile.Read(path, model.MaxConfigSize)
	return err == nil && !bytes.Equal(Sum(data, nil), sum)
}

// Checker compares copies with the files of its node. The zero value is ready to use.
type Checker struct{ reading atomic.Bool }

// Stale returns the checks whose files differ. While reading hangs, it repeats the last report.
func (c *Checker) Stale(ctx context.Context, checks []*skep.CopyCheck) []*skep.CopyCheck {
	if len(checks) > 0 && c.reading.CompareAndSwap(false, true) {
		result := make(chan []*skep.CopyCheck, 1)
		go func() { // nothing can interrupt a read, so no one waits for it
			stale := selectChecks(checks, func(check *skep.CopyCheck) bool { return Differs(check.Path, check.Sha256) })
			c.reading.Store(false)
			result <- stale
		}()
		select {
		case stale := <-result:
			return stale
		case <-time.After(readTimeout):
		case <-ctx.Done():
		}
	}
	return selectChecks(checks, func(check *skep.CopyCheck) bool { return check.DiffersSince != nil })
}

func selectChecks(checks []*skep.CopyCheck, isStale func(*skep.CopyCheck) bool) (stale []*skep.CopyCheck) {
	for _, check := range checks {
		if isStale(check) {
			stale = append(stale, &skep.CopyCheck{Id: check.Id, DiffersSince: check.DiffersSince})
		}
	}
	return stale
}
