package sim

import (
	"fmt"
	"math/rand/v2"
	"runtime/debug"
	"strings"
	"time"

	"skep/control/allocator"
	"skep/control/orchestrator"
	"skep/control/reaper"
	"skep/control/scheduler"
	"skep/loop/looptest"
)

// Failure is what a seed has found.
type Failure struct {
	Seed  uint64
	Steps int // that it took
	Err   error
	Story string // lines for looptest.Draw
	State string // of the tasks then
}

func (f *Failure) Error() string {
	return fmt.Sprintf("seed %d, step %d: %v\n\nto repeat it: go test ./internal/testing/sim -run TestSeeds -seed %[1]d -steps %[2]d\n\n%[4]s\nthen:\n%[5]s",
		f.Seed, f.Steps, f.Err, f.Story, f.State)
}

func (f *Failure) Unwrap() error { return f.Err }

// NewCluster returns an empty cluster with all loops that a task passes.
func NewCluster() *looptest.Cluster {
	return looptest.New(orchestrator.Loop(), allocator.Loop(), scheduler.Loop(), reaper.Loop())
}

// Run lets so many things happen, and then all heal. It returns the story; the error is a *Failure.
func Run(seed uint64, steps int) (story string, err error) {
	w := &world{
		Cluster: NewCluster(),
		rand:    rand.New(rand.NewPCG(seed, 0)),
		agents:  map[string]*agent{},
		large:   seed%largeEvery == 0,
	}
	step := 0
	defer func() {
		story = w.story.String()
		why := recover()
		if why == nil {
			return
		}
		b, ok := why.(broken)
		if !ok { // a crash of what is tested, or of the test
			b.error = fmt.Errorf("panic: %v\n%s", why, debug.Stack())
		}
		err = &Failure{Seed: seed, Steps: step + 1, Err: b.error, Story: story, State: w.Text()}
	}()
	w.begin()
	for ; step < steps; step++ {
		w.disturb()
		w.checkAlways()
		if w.rand.IntN(4) > 0 {
			w.settle()
			w.checkAlways()
			w.checkSettled()
		}
	}
	w.heal()
	return story, nil
}

// world is a cluster and what really goes on in it.
type world struct {
	*looptest.Cluster
	rand     *rand.Rand
	story    strings.Builder
	agents   map[string]*agent
	services int // so many were ever created
	large    bool
}

// broken is what ends a run.
type broken struct{ error }

func (w *world) fail(format string, args ...any) { panic(broken{fmt.Errorf(format, args...)}) }

// Helper and Fatalf make the world what looptest needs of a test.
func (w *world) Helper() {}

// Fatalf implements looptest.TB.
func (w *world) Fatalf(format string, args ...any) { w.fail(format, args...) }

var _ looptest.TB = (*world)(nil)

// tell lets something happen, and writes it into the story.
func (w *world) tell(format string, args ...any) {
	line := fmt.Sprintf(format, args...)
	w.story.WriteString(line)
	w.story.WriteByte('\n')
	w.Draw(w, line)
}

func (w *world) wait(d time.Duration) { w.tell("wait %s", d) }

// settle lets the loops plan until nothing is left.
func (w *world) settle() {
	before := w.running()
	w.tell("settle")
	w.checkTakenOver(before)
}
