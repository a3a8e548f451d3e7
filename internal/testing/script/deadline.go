package script

import (
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
)

const (
	// exitGrace is how long the background programs of a script have to exit once it has ended.
	exitGrace = 2 * time.Minute
	// killInterval is the time between kills. A script that expects a program to fail goes on to start the next.
	killInterval = 100 * time.Millisecond
)

// watchdog ends a script that takes too long.
type watchdog struct {
	t       testing.TB
	workDir string
	timer   *time.Timer
	expired atomic.Bool
}

type watchdogKey struct{}

// Limit gives a script a deadline, at which it fails and all its processes are killed, stopped ones included.
// Call it from Params.Setup. The deadline of testscript is for a whole test, and its SIGQUIT ends no stopped process.
func Limit(env *testscript.Env, limit time.Duration) {
	w := &watchdog{t: env.T().(testing.TB), workDir: env.WorkDir, timer: time.NewTimer(limit)}
	env.Values[watchdogKey{}] = w
	// After a failure, testscript interrupts the background programs and waits. A stopped one would never exit.
	env.Defer(func() {
		w.signal(syscall.SIGCONT)
		w.timer.Reset(min(limit, exitGrace))
	})
	ended, returned := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(returned)
		w.watch(ended)
	}()
	w.t.Cleanup(func() {
		close(ended)
		<-returned
	})
}

// Deadline implements "deadline TIME", which replaces the script's [Limit] with a time from now.
func Deadline(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: deadline TIME")
	}
	limit, err := time.ParseDuration(args[0])
	ts.Check(err)
	ts.Value(watchdogKey{}).(*watchdog).timer.Reset(limit)
}

// expired reports whether a script has a deadline that has passed.
func expired(ts *testscript.TestScript) bool {
	w, limited := ts.Value(watchdogKey{}).(*watchdog)
	return limited && w.expired.Load()
}

func (w *watchdog) watch(ended <-chan struct{}) {
	select {
	case <-ended:
		return
	case <-w.timer.C:
	}
	w.expired.Store(true)
	w.t.Errorf("the script has passed its deadline; killed %v", w.signal(syscall.SIGKILL))
	tick := time.NewTicker(killInterval)
	defer tick.Stop()
	for {
		select {
		case <-ended:
			return
		case <-tick.C:
			w.signal(syscall.SIGKILL)
		}
	}
}

// signal sends a signal to the processes of the script, and returns them.
func (w *watchdog) signal(s syscall.Signal) []process {
	processes := processesOf(w.workDir)
	for _, p := range processes {
		_ = syscall.Kill(p.pid, s) // it may have exited
	}
	return processes
}
