package main

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"strconv"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"skep/agent/exec/process"
	"skep/cli"
	"skep/examples/csi-dir/driver"
	"skep/internal/testing/script"
)

// The test binary plays every program of a script: swarmd, the parents of its
// tasks, swarmctl, and what the tasks run.
func TestMain(m *testing.M) {
	if process.IsParent() {
		leave(process.ParentMain())
	}
	hearInterrupts()
	// Scripts wait more than they work. Whoever says -parallel is heard.
	if err := flag.Set("test.parallel", strconv.Itoa(2*runtime.GOMAXPROCS(0))); err != nil {
		panic(err)
	}
	testscript.Main(m, map[string]func(){
		"swarmd":   main,
		"swarmctl": swarmctl,
		"hello":    hello,
		"vault":    vault,
		"csi-dir":  storageDriver,
	})
}

func swarmctl() {
	ctx, stop := interruptible()
	status := cli.Main(ctx, os.Args[1:], cli.Streams{In: os.Stdin, Out: os.Stdout, Err: os.Stderr})
	stop()
	os.Exit(status)
}

func storageDriver() {
	ctx, stop := interruptible()
	err := driver.Run(ctx, os.Args[1:], os.Stdout)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// A script reads like a session at a terminal. It has a directory of its own,
// in which swarmd's socket is where swarmctl looks first, and leaves no process
// behind: the last line of each says so.
func TestScripts(t *testing.T) {
	t.Parallel()
	testscript.Run(t, scripts(t, "testdata/script"))
}

// "make rollout" runs these scripts: they take the better part of a minute.
func TestRollouts(t *testing.T) {
	t.Parallel()
	if os.Getenv("SKEP_ROLLOUT") == "" {
		t.Skip("make rollout runs it")
	}
	testscript.Run(t, scripts(t, "testdata/rollout"))
}

// hearInterrupts undoes what a shell does to programs that it runs in the background: they ignore Ctrl-C, and so would all
// that the scripts start. Go programs can change that for themselves, but bash, which runs examples/run, cannot.
func hearInterrupts() {
	if signal.Ignored(os.Interrupt) {
		signal.Notify(make(chan os.Signal, 1), os.Interrupt) // this process goes on without it
	}
}

func scripts(t *testing.T, dir string) testscript.Params {
	var loads loads
	var visited visited
	return testscript.Params{
		Dir:                 dir,
		RequireExplicitExec: true,
		Setup: func(env *testscript.Env) error {
			// HOME is what a task inherits, so it tells whose process one is.
			env.Setenv("HOME", env.WorkDir)
			// What swarmd takes from its machine should not differ from one to another.
			env.Setenv("SWARM_SOCKET", "")
			// Under the race detector every program would wait a second before it ends.
			env.Setenv("GORACE", "atexit_sleep_ms=0")
			// What takes less than a second is given ten, as other things run here, too. SKEP_SOON=1s holds it to its word.
			env.Setenv("SOON", cmp.Or(os.Getenv("SKEP_SOON"), "10s"))
			examples, err := filepath.Abs("../../examples")
			if err != nil {
				return err
			}
			env.Setenv("EXAMPLES", examples)
			env.Defer(func() { killAll(env.WorkDir) })
			if deadline, ok := t.Deadline(); ok {
				env.Defer(endHung(env.WorkDir, time.Until(deadline)))
			}
			return nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"until":    script.Until,
			"exits":    script.Exits,
			"capture":  script.Capture,
			"signal":   script.Signal,
			"alive":    alive,
			"gone":     gone,
			"get":      get,
			"port":     port,
			"edit":     edit,
			"fill":     fill,
			"damage":   damage,
			"lockkey":  lockKey,
			"powercut": powercut,
			"deserted": deserted,
			"load":     loads.command,
			"visit":    visited.command,
			"newroot":  newRoot,
			"external": func(ts *testscript.TestScript, neg bool, args []string) { external(t, ts, neg, args) },
		},
	}
}
