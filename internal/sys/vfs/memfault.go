package vfs

import (
	"path"
	"strings"
	"sync/atomic"
	"time"
)

// Op is a set of operations of a file system.
type Op uint16

// Operations that can be traced or made to fail.
const (
	OpCreate Op = 1 << iota
	OpOpen
	OpRead
	OpWrite
	OpTruncate
	OpSync
	OpClose
	OpRemove
	OpRename
	OpMkdir
	OpSyncDir
	OpList
	OpStat
)

// String returns the names of the operations in o.
func (o Op) String() string {
	var names []string
	for i, name := range [...]string{
		"create", "open", "read", "write", "truncate", "sync", "close",
		"remove", "rename", "mkdir", "syncdir", "list", "stat",
	} {
		if o&(1<<i) != 0 {
			names = append(names, name)
		}
	}
	return strings.Join(names, "|")
}

// Rule describes a fault to inject.
type Rule struct {
	// Op is the set of operations to match.
	Op Op
	// Name is a path.Match pattern for the base name. Empty matches all files. A rename is
	// matched by its old name.
	Name string
	// Skip is the number of matching operations to let through first.
	Skip int
	// Count is the number of times to trigger. Zero means unlimited.
	Count int
	// Delay is the time to wait before the operation.
	Delay time.Duration
	// Err is the error to return; if nil, the rule only delays. A failed write writes half
	// of its data. A failed sync loses the pending writes.
	Err error
}

// Fault is an injected Rule.
type Fault struct {
	fs      *Mem
	rule    Rule
	matches int
	hits    atomic.Int64
}

// Inject activates a rule. If several rules match, the earliest one triggers.
func (m *Mem) Inject(r Rule) *Fault {
	m.mu.Lock()
	defer m.mu.Unlock()
	f := &Fault{fs: m, rule: r}
	m.faults = append(m.faults, f)
	return f
}

// Hits returns the number of times the fault has triggered.
func (f *Fault) Hits() int { return int(f.hits.Load()) }

// Remove deactivates the fault.
func (f *Fault) Remove() {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	kept := f.fs.faults[:0:0]
	for _, other := range f.fs.faults {
		if other != f {
			kept = append(kept, other)
		}
	}
	f.fs.faults = kept
}

// triggers counts a matching operation and reports whether the fault applies to it.
func (f *Fault) triggers(op Op, name string) bool {
	if f.rule.Op&op == 0 {
		return false
	}
	if f.rule.Name != "" {
		if ok, err := path.Match(f.rule.Name, path.Base(name)); !ok || err != nil {
			return false
		}
	}
	f.matches++
	n := f.matches - f.rule.Skip
	return n > 0 && (f.rule.Count == 0 || n <= f.rule.Count)
}

// Trace calls f before each mutation or sync. f runs without the file system's lock, so
// it may inspect m or take a crash image.
func (m *Mem) Trace(f func(op Op, name string)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.trace = f
}

const mutatingOps = OpCreate | OpWrite | OpTruncate | OpSync | OpRemove | OpRename | OpMkdir | OpSyncDir

// before runs trace and faults for one operation.
func (m *Mem) before(op Op, name string) error {
	m.mu.Lock()
	trace := m.trace
	var fault *Fault
	for _, f := range m.faults {
		if f.triggers(op, name) {
			fault = f
			break
		}
	}
	m.mu.Unlock()
	if trace != nil && op&mutatingOps != 0 {
		trace(op, name)
	}
	if fault == nil {
		return nil
	}
	fault.hits.Add(1)
	if fault.rule.Delay > 0 {
		<-time.After(fault.rule.Delay)
	}
	return fault.rule.Err
}
