package main

import (
	"errors"
	"log/slog"
	"os"
	"runtime/debug"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

const (
	// gcPercent is twice Go's default. A manager's live heap is usually small,
	// so the default would collect very often under load.
	gcPercent = 200
	// memoryLimitPercent is the share of the cgroup's limit given to the Go
	// runtime. The rest is for the executable, socket buffers and page cache.
	memoryLimitPercent = 80
)

// configureGC sets the GC percentage and derives a soft memory limit from
// cgroupLimit. GOGC and GOMEMLIMIT each override their setting.
func configureGC(log *slog.Logger, cgroupLimit func() (uint64, error)) {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(gcPercent)
	}
	if os.Getenv("GOMEMLIMIT") != "" {
		return
	}
	switch limit, err := cgroupLimit(); {
	case errors.Is(err, memlimit.ErrNoLimit), errors.Is(err, memlimit.ErrNoCgroup):
	case err != nil:
		log.Info("cannot read the cgroup memory limit; set GOMEMLIMIT if memory is limited", "error", err)
	default:
		soft := int64(limit / 100 * memoryLimitPercent)
		debug.SetMemoryLimit(soft)
		log.Info("set the Go memory limit from the cgroup", "bytes", soft, "cgroup.bytes", limit)
	}
}
