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
	const unlimited = math.MaxInt64
	for name, c := range map[string]struct {
		gomemlimit string
		cgroupErr  error
		want       int64
	}{
		"cgroup limit":      {want: 8e9},
		"no limit":          {cgroupErr: memlimit.ErrNoLimit, want: unlimited},
		"unreadable cgroup": {cgroupErr: fs.ErrPermission, want: unlimited},
		"GOMEMLIMIT":        {gomemlimit: "off", want: unlimited},
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv("GOMEMLIMIT", c.gomemlimit)
			old := debug.SetMemoryLimit(unlimited)
			configureGC(slog.New(slog.DiscardHandler), func() (uint64, error) { return 10e9, c.cgroupErr })
			if got := debug.SetMemoryLimit(old); got != c.want {
				t.Errorf("got a limit of %d bytes, want %d", got, c.want)
			}
		})
	}
}
