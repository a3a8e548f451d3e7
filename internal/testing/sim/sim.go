package sim

import (
	"fmt"
	"math/rand/v2"
	"runtime/debug"
	"strings"
	"time"

	"skep/api"
	"skep/internal/jobs/schedule/scheduleserver"
	"skep/manager/allocator"
	"skep/manager/orchestrator"
	"skep/manager/reaper"
	"skep/manager/scheduler"
	"skep/store"
	"skep/store/loop/looptest"
)

// Failure is an invariant violation, with the information to reproduce it.
type Failure struct {
	Seed   uint64
	Steps  int // events until the failure
	Err    error
	Script string // lines for looptest.Draw
	State  string // the cluster at the failure
}

func (f *Failure) Error() string {
	return fmt.Sprintf("seed %d, step %d: %v\n\nto repeat it: go test ./internal/testing/sim -run TestSeeds -seed %[1]d -steps %[2]d\n\n%[4]s\nthen:\n%[5]s",
		f.Seed, f.Steps, f.Err, f.Script, f.State)
}

func (f *Failure) Unwrap() error { return f.Err }

// NewCluster returns an empty cluster with the loops that run tasks.
func NewCluster() *looptest.Cluster {
	return looptest.New(orchestrator.Loop(), scheduleserver.Loop(), allocator.Loop(), scheduler.Loop(), reaper.Loop())
}

// Run simulates steps events and then heals the cluster. It returns the script and, on error, a *Failure.
func Run(seed uint64, steps int) (script string, err error) { return runWith(seed, steps, nil) }

// defect makes the cluster depart from a spec that svc has just been given, so that a test can see whether the
// checks notice. The simulator's own record keeps the true spec.
type defect func(tx *store.Tx, svc *api.Service) error

// runWith is Run with a defect, which may be nil.
func runWith(seed uint64, steps int, injected defect) (script string, err error) {
	w := &world{
		Cluster:  NewCluster(),
		rand:     rand.New(rand.NewPCG(seed, 0)),
		agents:   map[string]*agent{},
		records:  map[string]*taskRecord{},
		homes:    map[dataSlot]string{},
		lastRuns: map[string]time.Time{}, attempts: map[runSlot]uint64{},
		untested: map[string]bool{},
		lastGood: map[string]*api.TaskSpec{},
		mesh:     NewMesh(),
		large:    seed%largeEvery == 0,
		calm:     isCalm(seed),
		specs:    map[specVersion]*api.ServiceSpec{},
		defect:   injected,
	}
	step := 0
	defer func() {
		script = w.script.String()
		reason := recover()
		if reason == nil {
			return
		}
		b, ok := reason.(violation)
		if !ok { // a real panic
			b.error = fmt.Errorf("panic: %v\n%s", reason, debug.Stack())
		}
		err = &Failure{Seed: seed, Steps: step + 1, Err: b.error, Script: script, State: w.Text()}
	}()
	w.begin()
	for ; step < steps; step++ {
		w.randomEvent()
		w.checkAlways()
		if w.rand.IntN(4) > 0 {
			w.settle()
			w.checkAlways()
			w.checkSettled()
		}
	}
	w.checkUpdatesEnd()
	w.heal()
	w.stallDuringUpdates()
	return script, nil
}

// world is a cluster and its simulated agents.
type world struct {
	*looptest.Cluster
	rand     *rand.Rand
	script   strings.Builder
	agents   map[string]*agent
	services int // number created so far
	large    bool
	calm     bool
	defect   defect
	mesh     *Mesh
	checked  *store.Snapshot        // by checkSettled, at the current time
	records  map[string]*taskRecord // by task ID
	// specs holds every spec that the simulator gave a service.
	specs map[specVersion]*api.ServiceSpec
	// lastGood is the task spec that each service had when it was last seen with no update pending.
	lastGood map[string]*api.TaskSpec
	// homes holds the node on which each slot has its local volume.
	homes map[dataSlot]string
	// lastRuns holds the minute in which each scheduled job last started a run.
	lastRuns map[string]time.Time
	// attempts counts the restarts after a failure in the runs of scheduled jobs.
	attempts map[runSlot]uint64
	// untested holds the services that had a broken spec at a time when they needed no new task.
	untested map[string]bool
}

// violation is the panic value that aborts a run.
type violation struct{ error }

func (w *world) fail(format string, args ...any) { panic(violation{fmt.Errorf(format, args...)}) }

// Helper implements looptest.TB.
func (w *world) Helper() {}

// Fatalf implements looptest.TB.
func (w *world) Fatalf(format string, args ...any) { w.fail(format, args...) }

var _ looptest.TB = (*world)(nil)

// exec runs a script line and records it.
func (w *world) exec(format string, args ...any) {
	line := fmt.Sprintf(format, args...)
	w.record(line)
	w.Draw(w, line)
}

func (w *world) record(line string) { w.script.WriteString(line + "\n") }

func (w *world) wait(d time.Duration) {
	w.checked = nil
	w.exec("wait %s", d)
}

// settle is runLoops as a line of the script.
func (w *world) settle() {
	w.record("settle")
	w.runLoops()
}

// runLoops runs the loops until they are idle and checks their decisions.
func (w *world) runLoops() {
	before := w.Store.Read()
	w.recordDrains(before)
	w.stepUntilIdle()
	after := w.Store.Read()
	if after != before {
		w.checkDecisions(before, after)
	}
	w.checkRollbackTargets(after)
}

// stepUntilIdle is Settle with a check after each step.
func (w *world) stepUntilIdle() {
	for range 10_000 {
		before := w.Store.Read()
		next, busy, err := w.Runner.Step(w.Now())
		if err != nil {
			w.fail("step: %v", err)
		}
		if after := w.Store.Read(); after != before {
			w.checkStep(before, after)
			w.checkLocalData(before, after)
			w.checkRunStarts(before, after)
			w.checkRunAttempts(before, after)
		}
		if !busy && (next.IsZero() || next.After(w.Now())) {
			return
		}
	}
	w.fail("the loops do not settle")
}
