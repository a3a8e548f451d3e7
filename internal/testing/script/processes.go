package script

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// process is an entry of /proc.
type process struct {
	pid, parent, group int
	name, state        string
}

func (p process) String() string {
	if p.state == "T" {
		return fmt.Sprintf("%s (%d, stopped)", p.name, p.pid)
	}
	return fmt.Sprintf("%s (%d)", p.name, p.pid)
}

// processesOf returns what the script with a work directory has started. All scripts share the process group of the
// test, so $WORK tells them apart, even after a parent has exited. A descendant may have changed its group or environment.
func processesOf(workDir string) []process {
	var own []process
	children := map[int][]process{}
	for _, p := range allProcesses() {
		if p.group == syscall.Getpgrp() && p.hasVariable("WORK="+workDir) {
			own = append(own, p)
		} else {
			children[p.parent] = append(children[p.parent], p)
		}
	}
	for i := 0; i < len(own); i++ {
		own = append(own, children[own[i].pid]...)
	}
	return own
}

func allProcesses() []process {
	var all []process
	paths, _ := filepath.Glob("/proc/[0-9]*/stat") // the pattern is valid
	for _, path := range paths {
		if p, ok := readProcess(path); ok {
			all = append(all, p)
		}
	}
	return all
}

// readProcess parses "PID (NAME) STATE PARENT GROUP …", in which the name may contain anything. It fails for a
// process that has exited.
func readProcess(path string) (p process, ok bool) {
	data, err := os.ReadFile(path)
	stat := string(data)
	open, end := strings.Index(stat, "("), strings.LastIndex(stat, ")")
	if err != nil || open < 0 || end < open {
		return p, false
	}
	p.name = stat[open+1 : end]
	_, err = fmt.Sscan(stat[:open]+stat[end+1:], &p.pid, &p.state, &p.parent, &p.group)
	return p, err == nil
}

func (p process) hasVariable(assignment string) bool {
	environment, _ := os.ReadFile(fmt.Sprintf("/proc/%d/environ", p.pid)) // empty if the process has exited
	return slices.Contains(strings.Split(string(environment), "\x00"), assignment)
}
