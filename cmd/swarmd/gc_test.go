package main

import (
	"io/fs"
	"log/slog"
	"math"
	"runtime/debug"
	"testing"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

func TestConfigureGC(t *testing.T) {
	// The values that the runtime has before configureGC is called.
	const percent, unlimited = 77, math.MaxInt64
	for name, c := range map[string]struct {
		gogc, gomemlimit string
		cgroupErr        error
		wantPercent      int
		wantLimit        int64
	}{
		"cgroup limit":      {wantPercent: 200, wantLimit: 8e9},
		"no limit":          {cgroupErr: memlimit.ErrNoLimit, wantPercent: 200, wantLimit: unlimited},
		"unreadable cgroup": {cgroupErr: fs.ErrPermission, wantPercent: 200, wantLimit: unlimited},
		"GOGC":              {gogc: "77", wantPercent: percent, wantLimit: 8e9},
		"GOMEMLIMIT":        {gomemlimit: "off", wantPercent: 200, wantLimit: unlimited},
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv("GOGC", c.gogc)
			t.Setenv("GOMEMLIMIT", c.gomemlimit)
			oldPercent, oldLimit := debug.SetGCPercent(percent), debug.SetMemoryLimit(unlimited)
			configureGC(slog.New(slog.DiscardHandler), func() (uint64, error) { return 10e9, c.cgroupErr })
			gotPercent, gotLimit := debug.SetGCPercent(oldPercent), debug.SetMemoryLimit(oldLimit)
			if gotPercent != c.wantPercent || gotLimit != c.wantLimit {
				t.Errorf("got %d%% and %d bytes, want %d%% and %d bytes", gotPercent, gotLimit, c.wantPercent, c.wantLimit)
			}
		})
	}
}
