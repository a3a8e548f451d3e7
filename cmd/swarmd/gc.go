package main

import (
	"errors"
	"log/slog"
	"os"
	"runtime/debug"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// memoryLimitPercent is the share of the cgroup's limit given to the Go
// runtime. The rest is for the executable, socket buffers and page cache.
const memoryLimitPercent = 80

// configureGC derives a soft memory limit from cgroupLimit, unless GOMEMLIMIT is set.
func configureGC(log *slog.Logger, cgroupLimit func() (uint64, error)) {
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
