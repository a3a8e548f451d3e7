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
	"skep/cli/output"
	"skep/examples/csi-dir/driver"
	"skep/internal/testing/script"
)

// The test binary acts as every program in the scripts: swarmd, task supervisors, swarmctl and the
// workloads.
func TestMain(m *testing.M) {
	if process.IsShim() {
		leave(process.ShimMain())
	}
	enableInterrupts()
	// Scripts mostly wait, so raise the default. An explicit -parallel still overrides it.
	if err := flag.Set("test.parallel", strconv.Itoa(2*runtime.GOMAXPROCS(0))); err != nil {
		panic(err)
	}
	testscript.Main(m, map[string]func(){
		"swarmd":   main,
		"swarmctl": swarmctl,
		"fetch":    fetch,
		"hello":    hello,
		"nodeport": nodeport,
		"vault":    vault,
		"csi-dir":  storageDriver,
	})
}

func swarmctl() {
	ctx, stop := interruptible()
	status := cli.Main(ctx, os.Args[1:], output.Streams{In: os.Stdin, Out: os.Stdout, Err: os.Stderr})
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

// quickScripts are the scripts of "make test". TestSlowScripts runs all others.
var quickScripts = []string{
	"testdata/script/make_run.txtar",
	"testdata/script/one_machine.txtar",
	"testdata/script/restart.txtar",
	"testdata/script/usage.txtar",
}

// Each script runs in its own directory, with swarmd's socket at swarmctl's default path. A final
// "deserted" checks for leaked processes.
func TestScripts(t *testing.T) {
	t.Parallel()
	testscript.Run(t, scripts(t, quickScripts))
}

// enableInterrupts restores SIGINT for child processes. A shell starts background jobs with SIGINT
// ignored, and children inherit that. Go programs can undo it, but bash, which runs examples/run,
// cannot.
func enableInterrupts() {
	if signal.Ignored(os.Interrupt) {
		signal.Notify(make(chan os.Signal, 1), os.Interrupt) // this process still discards the signal
	}
}

func scripts(t *testing.T, files []string) testscript.Params {
	var loads loads
	var visited visited
	return testscript.Params{
		Files:               files,
		RequireExplicitExec: true,
		Setup: func(env *testscript.Env) error {
			env.Values[scriptTest{}] = env.T()
			// Tasks inherit HOME, so it identifies the script that owns a process.
			env.Setenv("HOME", env.WorkDir)
			// Do not inherit configuration from the host.
			env.Setenv("SWARM_SOCKET", "")
			// Under the race detector, every program would otherwise sleep for a second on exit.
			env.Setenv("GORACE", "atexit_sleep_ms=0")
			// Sub-second operations get ten seconds, to allow for load. Set SKEP_SOON=1s to be strict.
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
			"exported": exported,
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
			"engine":   func(ts *testscript.TestScript, _ bool, args []string) { startFakeEngine(t, ts, args) },
			"external": func(ts *testscript.TestScript, neg bool, args []string) { external(t, ts, neg, args) },
		},
	}
}
