package process

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/wrapperspb"

	"skep/api"
)

func TestLocateV2(t *testing.T) {
	t.Parallel()
	const unit = "system.slice/swarmd.service"
	for name, c := range map[string]struct {
		home     string
		writable []string // the fixture gives only these a cgroup.procs file
		want     string   // "" for an error
	}{
		"root":           {unit, []string{".", "system.slice", unit}, "skep"},
		"delegated unit": {unit + "/swarmd", []string{unit, unit + "/swarmd"}, unit + "/skep"},
		"user manager":   {"user@1/app/s", []string{"user@1", "user@1/app", "user@1/app/s"}, "user@1/skep"},
		"no subgroup":    {unit, []string{unit}, ""},
	} {
		root := t.TempDir()
		for _, dir := range c.writable {
			dir = filepath.Join(root, dir)
			if err := errors.Join(os.MkdirAll(dir, 0o755), writeControl(dir, "cgroup.procs", strconv.Itoa(os.Getpid()))); err != nil {
				t.Fatal(err)
			}
		}
		h := hierarchy{base: filepath.Join(root, cgroupRoot), home: filepath.Join(root, c.home), v2: true, cpu: true, memory: true}
		err := h.locate()
		if c.want == "" {
			if err == nil {
				t.Errorf("%s: located %s, want an error", name, h.base)
			}
			continue
		}
		if err != nil || h.base != filepath.Join(root, c.want) {
			t.Errorf("%s: got %s, %v; want %s", name, h.base, err, c.want)
		}
		for _, dir := range []string{filepath.Dir(h.base), h.base} {
			if got, _ := os.ReadFile(filepath.Join(dir, "cgroup.subtree_control")); string(got) != "+cpu +memory" {
				t.Errorf("%s: controllers of %s: %q", name, dir, got)
			}
		}
	}
}

func TestSwapLimit(t *testing.T) {
	t.Parallel()
	v1, v2 := hierarchy{memory: true, swap: true}, hierarchy{v2: true, memory: true, swap: true}
	for _, c := range []struct {
		h          hierarchy
		swap       *wrapperspb.Int64Value
		file, want string
	}{
		{v1, nil, "memory.memsw.limit_in_bytes", "2000"},
		{v1, wrapperspb.Int64(0), "memory.memsw.limit_in_bytes", "1000"},
		{v1, wrapperspb.Int64(-1), "memory.memsw.limit_in_bytes", ""},
		{v1, nil, "memory.swappiness", "7"},
		{v2, nil, "memory.swap.max", "1000"},
		{v2, wrapperspb.Int64(0), "memory.swap.max", "0"},
		{v2, wrapperspb.Int64(-1), "memory.swap.max", ""},
		{hierarchy{v2: true, memory: true}, wrapperspb.Int64(0), "memory.swap.max", ""},
	} {
		dir := t.TempDir()
		err := c.h.limit(dir, &api.ResourceRequirements{Limits: &api.Resources{MemoryBytes: 1000}, SwapBytes: c.swap, MemorySwappiness: wrapperspb.Int64(7)})
		if got, _ := os.ReadFile(filepath.Join(dir, c.file)); err != nil || string(got) != c.want {
			t.Errorf("%+v: got %q, %v", c, got, err)
		}
	}
}

func TestUnenforcedLimits(t *testing.T) {
	t.Parallel()
	r := &api.ResourceRequirements{Limits: &api.Resources{MemoryBytes: 1000}, SwapBytes: wrapperspb.Int64(0), MemorySwappiness: wrapperspb.Int64(7)}
	for want, l := range map[string]limiter{
		"not writable":       {note: "none: not writable"},
		"no swap accounting": {hierarchies: []hierarchy{{}}},
		"no swappiness":      {hierarchies: []hierarchy{{v2: true, swap: true}}},
		"":                   {hierarchies: []hierarchy{{cpu: true}, {swap: true}}},
	} {
		if got := l.unenforced(r); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("got %q, want %q", got, want)
		}
		if got := l.unenforced(nil); got != "" {
			t.Errorf("task without limits: got %q", got)
		}
	}
}
