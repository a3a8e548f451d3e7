package process

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"skep/api"
	"skep/internal/sys/mounttable"
)

// limiter applies resource limits through cgroups.
type limiter struct {
	hierarchies []hierarchy
	// note is the value of state.ProcessLimitsLabel.
	note string
}

// newLimiter detects the cgroup hierarchies that this process can use.
func newLimiter() limiter {
	mounts, err := mounttable.Read()
	if err != nil {
		return limiter{note: "none: " + err.Error()}
	}
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return limiter{note: "none: " + err.Error()}
	}
	found := hierarchies(mounts, own)
	if len(found) == 0 {
		return limiter{note: "none: no cgroup controllers for cpu and memory are mounted; mount cgroup2 on /sys/fs/cgroup"}
	}
	for i := range found {
		if err := found[i].locate(); err != nil {
			return limiter{note: fmt.Sprintf("none: %v; run swarmd as root or in a delegated cgroup (systemd: Delegate=yes and DelegateSubgroup=swarmd)", err)}
		}
	}
	if found[0].v2 {
		return limiter{hierarchies: found, note: "cgroup v2"}
	}
	return limiter{hierarchies: found, note: "cgroup v1"}
}

func hasLimits(r *api.ResourceRequirements) bool {
	return r.GetLimits().GetNanoCpus() > 0 || r.GetLimits().GetMemoryBytes() > 0
}

// unenforced returns the reason why part of r cannot be applied, or "".
func (l limiter) unenforced(r *api.ResourceRequirements) string {
	switch swap := r.GetSwapBytes(); {
	case !hasLimits(r):
	case len(l.hierarchies) == 0:
		return strings.TrimPrefix(l.note, "none: ")
	case swap != nil && swap.GetValue() >= 0 && !slices.ContainsFunc(l.hierarchies, func(h hierarchy) bool { return h.swap }):
		return "the kernel has no swap accounting; boot with swapaccount=1"
	case hasSwappiness(r) && l.hierarchies[0].v2:
		return "cgroup v2 has no swappiness setting"
	}
	return ""
}

func hasSwappiness(r *api.ResourceRequirements) bool {
	return r.GetMemorySwappiness() != nil && r.GetMemorySwappiness().GetValue() >= 0
}

// cgroups returns the cgroups for a task, or nil if it has no limits or cgroups are unavailable.
func (l limiter) cgroups(task string, r *api.ResourceRequirements) []cgroup {
	if !hasLimits(r) {
		return nil
	}
	var groups []cgroup
	for _, h := range l.hierarchies {
		groups = append(groups, cgroup{Path: filepath.Join(h.base, task), Home: h.home})
	}
	return groups
}

// make creates the groups that cgroups returned.
func (l limiter) make(groups []cgroup, r *api.ResourceRequirements) error {
	for i, g := range groups {
		if err := l.hierarchies[i].prepare(); err != nil {
			return err
		}
		if err := os.MkdirAll(g.Path, 0o755); err != nil {
			return err
		}
		if err := l.hierarchies[i].limit(g.Path, r); err != nil {
			return err
		}
	}
	return nil
}

// close removes the base cgroups if they are empty.
func (l limiter) close() {
	for _, h := range l.hierarchies {
		_ = os.Remove(h.base)
	}
}

// limit writes the limits that this hierarchy controls.
func (h hierarchy) limit(dir string, r *api.ResourceRequirements) error {
	memory := r.GetLimits().GetMemoryBytes()
	swap := memory // Docker's default
	if r.GetSwapBytes() != nil {
		swap = r.GetSwapBytes().GetValue()
	}
	if h.memory && !h.v2 && hasSwappiness(r) {
		if err := writeControl(dir, "memory.swappiness", strconv.FormatInt(r.GetMemorySwappiness().GetValue(), 10)); err != nil {
			return err
		}
	}
	return errors.Join(h.limitCPU(dir, r.GetLimits().GetNanoCpus()), h.limitMemory(dir, memory, swap))
}

const cpuPeriod = 100_000 // µs, the kernel's default

func (h hierarchy) limitCPU(dir string, nanoCPUs int64) error {
	if !h.cpu || nanoCPUs <= 0 {
		return nil
	}
	quota := strconv.FormatInt(max(nanoCPUs*cpuPeriod/1e9, 1000), 10) // the kernel's minimum is 1 ms
	period := strconv.Itoa(cpuPeriod)
	if h.v2 {
		return writeControl(dir, "cpu.max", quota+" "+period)
	}
	return errors.Join(writeControl(dir, "cpu.cfs_period_us", period), writeControl(dir, "cpu.cfs_quota_us", quota))
}

// limitMemory limits memory and, unless swap is negative, the swap space on top of it.
func (h hierarchy) limitMemory(dir string, memory, swap int64) error {
	if !h.memory || memory <= 0 {
		return nil
	}
	file, swapLimit := "memory.max", uint64(swap)
	if !h.v2 {
		file, swapLimit = "memory.limit_in_bytes", uint64(memory)+uint64(swap) // v1 limits the sum
	}
	if err := writeControl(dir, file, strconv.FormatInt(memory, 10)); err != nil || !h.swap || swap < 0 {
		return err
	}
	return writeControl(dir, h.swapFile(), strconv.FormatUint(swapLimit, 10))
}

func (h hierarchy) swapFile() string {
	if h.v2 {
		return "memory.swap.max"
	}
	return "memory.memsw.limit_in_bytes"
}
