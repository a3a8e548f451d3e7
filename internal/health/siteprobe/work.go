package siteprobe

import (
	"bytes"
	"io/fs"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api/skep"
)

const (
	// clockTick is the unit of the times in /proc.
	clockTick = 10 * time.Millisecond
	// These index the fields of /proc/PID/stat after the name. The times include those of children that have exited.
	parentField, firstTimeField, lastTimeField = 1, 11, 14
)

// Processes are those of a machine. The zero value has none.
//
// A container's own counters would include its health checks, which can make a program that hangs look busy.
type Processes struct {
	proc     fs.FS
	cpu      map[int]time.Duration
	children map[int][]int
}

// ReadProcesses reads /proc. It skips the processes that exit meanwhile.
func ReadProcesses(proc fs.FS) Processes {
	p := Processes{proc: proc, cpu: map[int]time.Duration{}, children: map[int][]int{}}
	names, _ := fs.Glob(proc, "[1-9]*")
	for _, name := range names {
		stat, _ := fs.ReadFile(proc, name+"/stat")
		fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
		if len(fields) <= lastTimeField {
			continue
		}
		pid, _ := strconv.Atoi(name)
		parent, _ := strconv.Atoi(fields[parentField])
		p.children[parent] = append(p.children[parent], pid)
		for _, field := range fields[firstTimeField : lastTimeField+1] {
			ticks, _ := strconv.ParseInt(field, 10, 64)
			p.cpu[pid] += time.Duration(ticks) * clockTick
		}
	}
	return p
}

// WorkOf returns what a process and its descendants have used, or nil if it is unknown.
func (p Processes) WorkOf(root int) *skep.TaskWork {
	if _, known := p.cpu[root]; !known {
		return nil
	}
	var cpu time.Duration
	var disk uint64
	family := []int{root}
	for i := 0; i < len(family) && i < len(p.cpu); i++ { // a reused process ID could form a cycle
		cpu += p.cpu[family[i]]
		disk += p.diskBytes(family[i])
		family = append(family, p.children[family[i]]...)
	}
	return &skep.TaskWork{Cpu: durationpb.New(cpu), DiskBytes: disk}
}

// diskBytes does not count pipes and sockets, and therefore not a task's log lines.
func (p Processes) diskBytes(pid int) (total uint64) {
	counters, _ := fs.ReadFile(p.proc, strconv.Itoa(pid)+"/io")
	for line := range strings.SplitSeq(string(counters), "\n") {
		if name, value, _ := strings.Cut(line, ": "); name == "read_bytes" || name == "write_bytes" {
			n, _ := strconv.ParseUint(value, 10, 64)
			total += n
		}
	}
	return total
}
