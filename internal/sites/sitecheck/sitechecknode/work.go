package sitechecknode

import (
	"bytes"
	"io/fs"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api/skep"
	"skep/internal/sites/verdict"
)

const (
	// clockTick is the unit of the times in /proc.
	clockTick = 10 * time.Millisecond
	// These index the fields of /proc/PID/stat after the name. Each CPU time is two fields, for user and kernel mode.
	parentField, ownTimeField, reapedTimeField, startField = 1, 11, 13, 19
)

// Processes are those of a machine. The zero value has none.
//
// A container's own counters would include its health checks, which can make a program that hangs look busy.
type Processes struct {
	proc     fs.FS
	byID     map[int]process
	children map[int][]int
}

type process struct {
	age time.Duration
	// cpu is its own time, and reapedCPU that of the children that have exited.
	cpu, reapedCPU time.Duration
}

// ReadProcesses reads /proc. It skips the processes that exit meanwhile.
func ReadProcesses(proc fs.FS) Processes {
	p := Processes{proc: proc, byID: map[int]process{}, children: map[int][]int{}}
	uptimes, _ := fs.ReadFile(proc, "uptime")
	seconds, _, _ := strings.Cut(string(uptimes), " ")
	uptime, _ := time.ParseDuration(seconds + "s") // without it, every task counts as booting
	names, _ := fs.Glob(proc, "[1-9]*")
	for _, name := range names {
		stat, _ := fs.ReadFile(proc, name+"/stat")
		fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
		if len(fields) <= startField {
			continue
		}
		timeAt := func(field int) time.Duration {
			ticks, _ := strconv.ParseInt(fields[field], 10, 64)
			return time.Duration(ticks) * clockTick
		}
		pid, _ := strconv.Atoi(name)
		parent, _ := strconv.Atoi(fields[parentField])
		p.children[parent] = append(p.children[parent], pid)
		p.byID[pid] = process{
			age:       uptime - timeAt(startField),
			cpu:       timeAt(ownTimeField) + timeAt(ownTimeField+1),
			reapedCPU: timeAt(reapedTimeField) + timeAt(reapedTimeField+1),
		}
	}
	return p
}

// WorkOf returns what a process and its descendants have used, or nil if it is unknown.
func (p Processes) WorkOf(root int) *skep.TaskWork {
	main, known := p.byID[root]
	if !known {
		return nil
	}
	var cpu time.Duration
	var disk uint64
	family := []int{root}
	for i := 0; i < len(family) && i < len(p.byID); i++ { // a reused process ID could form a cycle
		switch member := p.byID[family[i]]; {
		case main.age < verdict.BootTime:
			cpu += member.cpu + member.reapedCPU
		case member.age >= verdict.MinProcessAge:
			cpu += member.cpu
		}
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
