package engines

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"syscall"
	"time"
)

const (
	enginesPerCore   = 6 // on two cores, the four swarms of TestLife fit at once
	slotPollInterval = 100 * time.Millisecond
)

// budget limits the engines of all processes that share its directory. Each engine holds the lock of one file, which
// the kernel releases if the process is killed.
type budget struct {
	dir   string
	slots int
}

// sharedBudget is in the temporary directory, which all lanes of a release check or soak share.
func sharedBudget() budget {
	return budget{dir: filepath.Join(os.TempDir(), "skep-engine-budget"), slots: enginesPerCore * runtime.NumCPU()}
}

// reservation has the locked files of a test.
type reservation []*os.File

func (r reservation) release() {
	for _, slot := range r {
		slot.Close()
	}
}

// reserve waits for n slots, or for all if the budget is smaller.
//
// Only the caller at the head of the queue collects slots, and it keeps each one that becomes free. So two callers
// never wait for each other's slots, and small requests cannot starve a large one.
func (b budget) reserve(n int) (reservation, error) {
	if err := os.MkdirAll(b.dir, 0o700); err != nil {
		return nil, err
	}
	head, err := b.lock("queue", syscall.LOCK_EX)
	if err != nil {
		return nil, err
	}
	defer head.Close()

	tick := time.NewTicker(slotPollInterval)
	defer tick.Stop()
	var held reservation
	for len(held) < min(n, b.slots) {
		slot, err := b.lockFreeSlot()
		if err != nil {
			held.release()
			return nil, err
		}
		if slot == nil {
			<-tick.C
			continue
		}
		held = append(held, slot)
	}
	return held, nil
}

// lockFreeSlot returns nil if every slot is taken.
func (b budget) lockFreeSlot() (*os.File, error) {
	for i := range b.slots {
		slot, err := b.lock(strconv.Itoa(i), syscall.LOCK_EX|syscall.LOCK_NB)
		if !errors.Is(err, syscall.EWOULDBLOCK) {
			return slot, err
		}
	}
	return nil, nil
}

func (b budget) lock(name string, how int) (*os.File, error) {
	file, err := os.OpenFile(filepath.Join(b.dir, name), os.O_CREATE|os.O_RDONLY, 0o600)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(file.Fd()), how); err != nil {
		file.Close()
		return nil, &os.PathError{Op: "lock", Path: file.Name(), Err: err}
	}
	return file, nil
}
