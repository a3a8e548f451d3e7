package process

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"skep/internal/sys/mounttable"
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
	// swap reports whether the kernel accounts for swap usage.
	swap bool
}

// cgroup is a task's cgroup in one hierarchy.
type cgroup struct {
	Path string `json:"path"`
	Home string `json:"home"`
}

// cgroupRoot is the name of the parent cgroup of all tasks.
const cgroupRoot = "skep"

// hierarchies takes the mounts and the content of /proc/self/cgroup. It returns the v2 hierarchy if
// that has the cpu and memory controllers, otherwise the v1 hierarchies if both exist.
func hierarchies(mounts mounttable.Table, own []byte) []hierarchy {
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
	for _, m := range mounts {
		root, mount := m.Root, m.Point
		h := hierarchy{base: filepath.Join(mount, cgroupRoot)}
		switch m.Kind {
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
			options := strings.Split(m.Options, ",")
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

// locate moves h.base under the highest writable cgroup between the root and h.home. For root
// that is the cgroup root, outside swarmd's systemd unit. For other users it is a delegated subtree.
//
// On v2, h.home itself does not qualify, because a cgroup with processes cannot enable controllers
// for its children. Vacating it would keep systemd from restarting swarmd there while tasks run.
func (h *hierarchy) locate() error {
	procs, err := os.ReadFile(filepath.Join(h.home, "cgroup.procs"))
	if err != nil {
		return err
	}
	if !slices.Contains(strings.Fields(string(procs)), strconv.Itoa(os.Getpid())) {
		return fmt.Errorf("this process is not in cgroup %s", h.home)
	}
	root := filepath.Dir(h.base)
	var parents []string
	for dir := h.home; dir != root; dir = filepath.Dir(dir) {
		if !h.v2 || dir != h.home {
			parents = append(parents, dir)
		}
	}
	for _, parent := range slices.Backward(append(parents, root)) {
		h.base = filepath.Join(parent, cgroupRoot)
		if err = h.probe(); err == nil {
			return nil
		}
	}
	return err
}

// probe checks that task cgroups can be created under h.base, and detects swap accounting.
func (h *hierarchy) probe() error {
	// A shim needs access to the common ancestor to enter a task's cgroup, and to home to return.
	for _, dir := range []string{filepath.Dir(h.base), h.home} {
		if err := unix.Access(filepath.Join(dir, "cgroup.procs"), unix.W_OK); err != nil {
			return fmt.Errorf("cgroup %s is not writable: %w", dir, err)
		}
	}
	if err := h.prepare(); err != nil {
		_ = unix.Rmdir(h.base) // fails if other agents have tasks there
		return err
	}
	trial, err := os.MkdirTemp(h.base, "trial-")
	if err != nil {
		return err
	}
	_, err = os.Stat(filepath.Join(h.base, h.swapFile()))
	h.swap = err == nil
	err = errors.Join(h.limitCPU(trial, 1e9), h.limitMemory(trial, 1<<30, 0))
	return errors.Join(err, os.RemoveAll(trial))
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

func writeControl(dir, name, value string) error {
	return os.WriteFile(filepath.Join(dir, name), []byte(value), 0o644)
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
