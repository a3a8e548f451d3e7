package process

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// hierarchy is a mounted cgroup hierarchy with the cpu or memory controller.
type hierarchy struct {
	// base is the parent directory of the task cgroups.
	base string
	// home is the cgroup that a shim returns to after starting its process.
	home string
	v2   bool
	// cpu and memory report which controllers the hierarchy has.
	cpu, memory bool
}

// cgroup is a task's cgroup in one hierarchy.
type cgroup struct {
	Path string `json:"path"`
	Home string `json:"home"`
}

// limiter applies resource limits through cgroups.
type limiter struct {
	hierarchies []hierarchy
	// note is the value of LabelLimits.
	note string
}

// cgroupRoot is the name of the parent cgroup of all tasks.
const cgroupRoot = "skep"

// newLimiter detects the cgroup hierarchies that this process can use.
func newLimiter() limiter {
	mounts, err := os.ReadFile("/proc/self/mountinfo")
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
	for _, h := range found {
		if err := h.usable(); err != nil {
			return limiter{note: fmt.Sprintf("none: %v; run swarmd as root", err)}
		}
	}
	if found[0].v2 {
		return limiter{hierarchies: found, note: "cgroup v2"}
	}
	return limiter{hierarchies: found, note: "cgroup v1"}
}

// hierarchies parses /proc/self/mountinfo and /proc/self/cgroup. It returns the v2 hierarchy if
// that has the cpu and memory controllers, otherwise the v1 hierarchies if both exist.
func hierarchies(mounts, own []byte) []hierarchy {
	paths := make(map[string]string) // this process's cgroup by controller; "" is v2
	for line := range strings.Lines(string(own)) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(fields) != 3 {
			continue
		}
		for controller := range strings.SplitSeq(fields[1], ",") {
			paths[controller] = fields[2]
		}
	}
	var v1 []hierarchy
	var cpu, memory bool
	scanner := bufio.NewScanner(bytes.NewReader(mounts))
	for scanner.Scan() {
		// "ID PARENT DEV ROOT MOUNTPOINT OPTIONS [tags] - TYPE SOURCE SUPEROPTIONS", proc_pid_mountinfo(5).
		before, after, ok := strings.Cut(scanner.Text(), " - ")
		head, tail := strings.Fields(before), strings.Fields(after)
		if !ok || len(head) < 5 || len(tail) < 3 {
			continue
		}
		root, mount := head[3], head[4]
		h := hierarchy{base: filepath.Join(mount, cgroupRoot)}
		switch tail[0] {
		case "cgroup2":
			controllers, err := os.ReadFile(filepath.Join(mount, "cgroup.controllers"))
			if err != nil {
				continue
			}
			names := strings.Fields(string(controllers))
			if slices.Contains(names, "cpu") && slices.Contains(names, "memory") {
				h.v2, h.cpu, h.memory, h.home = true, true, true, cgroupDir(mount, root, paths[""])
				return []hierarchy{h}
			}
		case "cgroup":
			options := strings.Split(tail[2], ",")
			h.cpu = slices.Contains(options, "cpu") && !cpu
			h.memory = slices.Contains(options, "memory") && !memory
			controller := "cpu"
			if h.memory {
				controller = "memory"
			}
			h.home = cgroupDir(mount, root, paths[controller])
			if h.cpu || h.memory {
				v1 = append(v1, h)
			}
			cpu, memory = cpu || h.cpu, memory || h.memory
		}
	}
	if !cpu || !memory {
		return nil
	}
	return v1
}

// cgroupDir returns the directory of cgroup, given that the cgroup root is mounted at mount.
func cgroupDir(mount, root, cgroup string) string {
	if rel, err := filepath.Rel(root, cgroup); err == nil && filepath.IsLocal(rel) {
		return filepath.Join(mount, rel)
	}
	return mount
}

// usable verifies the hierarchy by creating a trial cgroup with limits.
func (h hierarchy) usable() error {
	procs, err := os.ReadFile(filepath.Join(h.home, "cgroup.procs"))
	if err != nil {
		return err
	}
	if !slices.Contains(strings.Fields(string(procs)), strconv.Itoa(os.Getpid())) {
		return fmt.Errorf("the cgroup of this process is not below %s", h.home)
	}
	if err := h.prepare(); err != nil {
		return err
	}
	trial, err := os.MkdirTemp(h.base, "trial-")
	if err != nil {
		return err
	}
	err = h.limit(trial, 1e9, 1<<30)
	return errors.Join(err, os.Remove(trial))
}

// prepare creates h.base. It runs before every task, because another executor on this machine may
// have removed the empty directory.
func (h hierarchy) prepare() error {
	if err := os.MkdirAll(h.base, 0o755); err != nil || !h.v2 {
		return err
	}
	for _, dir := range []string{filepath.Dir(h.base), h.base} {
		if err := writeControl(dir, "cgroup.subtree_control", "+cpu +memory"); err != nil {
			return err
		}
	}
	return nil
}

const cpuPeriod = 100_000 // µs, the kernel's default

// limit writes the limits that this hierarchy controls; 0 means unlimited.
func (h hierarchy) limit(dir string, nanoCPUs, memory int64) error {
	if h.cpu && nanoCPUs > 0 {
		quota := strconv.FormatInt(max(nanoCPUs*cpuPeriod/1e9, 1000), 10) // the kernel's minimum is 1 ms
		period := strconv.Itoa(cpuPeriod)
		if h.v2 {
			if err := writeControl(dir, "cpu.max", quota+" "+period); err != nil {
				return err
			}
		} else if err := errors.Join(writeControl(dir, "cpu.cfs_period_us", period), writeControl(dir, "cpu.cfs_quota_us", quota)); err != nil {
			return err
		}
	}
	if h.memory && memory > 0 {
		name := "memory.limit_in_bytes"
		if h.v2 {
			name = "memory.max"
		}
		return writeControl(dir, name, strconv.FormatInt(memory, 10))
	}
	return nil
}

func writeControl(dir, name, value string) error {
	return os.WriteFile(filepath.Join(dir, name), []byte(value), 0o644)
}

// cgroups returns the cgroups for a task, or nil if it has no limits or cgroups are unavailable.
func (l limiter) cgroups(task string, nanoCPUs, memory int64) []cgroup {
	if nanoCPUs <= 0 && memory <= 0 {
		return nil
	}
	var groups []cgroup
	for _, h := range l.hierarchies {
		groups = append(groups, cgroup{Path: filepath.Join(h.base, task), Home: h.home})
	}
	return groups
}

// make creates the groups that cgroups returned.
func (l limiter) make(groups []cgroup, nanoCPUs, memory int64) error {
	for i, g := range groups {
		if err := l.hierarchies[i].prepare(); err != nil {
			return err
		}
		if err := os.MkdirAll(g.Path, 0o755); err != nil {
			return err
		}
		if err := l.hierarchies[i].limit(g.Path, nanoCPUs, memory); err != nil {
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

// enterCgroups moves this process into groups, so that its next child starts there. leaveCgroups
// moves it back.
func enterCgroups(groups []cgroup) error {
	for _, g := range groups {
		if err := writeControl(g.Path, "cgroup.procs", strconv.Itoa(os.Getpid())); err != nil {
			return err
		}
	}
	return nil
}

func leaveCgroups(groups []cgroup) error {
	var errs []error
	for _, g := range groups {
		errs = append(errs, writeControl(g.Home, "cgroup.procs", strconv.Itoa(os.Getpid())))
	}
	return errors.Join(errs...)
}

// removeCgroups removes empty cgroups.
func removeCgroups(groups []cgroup) error {
	var errs []error
	for _, g := range groups {
		if err := os.Remove(g.Path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// ranOutOfMemory reports whether the OOM killer killed a process in groups.
func ranOutOfMemory(groups []cgroup) bool {
	for _, g := range groups {
		for _, name := range []string{"memory.events", "memory.oom_control"} {
			data, err := os.ReadFile(filepath.Join(g.Path, name))
			if err != nil {
				continue
			}
			for line := range strings.Lines(string(data)) {
				if key, value, _ := strings.Cut(strings.TrimSpace(line), " "); key == "oom_kill" && value != "0" {
					return true
				}
			}
		}
	}
	return false
}
