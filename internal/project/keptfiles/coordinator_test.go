package keptfiles

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// leader runs the Coordinator and the Revealer for a swarm whose task "new" awaits the files of "old".
type leader struct {
	*swarm

	mu      sync.Mutex
	outcome skep.FileHandOverResult_Outcome
	failure error
	// These count the requests.
	handOvers, reveals int
}

func asLeader(t *testing.T, test func(*testing.T, *leader)) {
	synctest.Test(t, func(t *testing.T) {
		l := &leader{swarm: newSwarm(t), outcome: skep.FileHandOverResult_RECEIVED}
		l.add("old", crashed)
		l.add("new", prepared, files(state.FilesAwaited))
		ctx, cancel := context.WithCancel(t.Context())
		log := slog.New(slog.DiscardHandler)
		var running sync.WaitGroup
		running.Go(func() { _ = (&Coordinator{Store: l.store, Ask: l.ask, Log: log}).Run(ctx) })
		running.Go(func() { _ = (&Revealer{Store: l.store, Ask: l.ask, Log: log}).Run(ctx) })
		defer running.Wait()
		defer cancel()
		synctest.Wait()
		test(t, l)
	})
}

func (l *leader) ask(_ context.Context, _ pair.Machine, m *skep.ManagerMessage) (*skep.NodeMessage, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if m.GetRevealContainers() != nil {
		l.reveals++
		return &skep.NodeMessage{}, l.failure
	}
	l.handOvers++
	reply := &skep.HandedOverFiles{Results: []*skep.FileHandOverResult{{Outcome: l.outcome}}}
	return &skep.NodeMessage{Message: &skep.NodeMessage_HandedOverFiles{HandedOverFiles: reply}}, l.failure
}

func (l *leader) answer(outcome skep.FileHandOverResult_Outcome, failure error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.outcome, l.failure = outcome, failure
}

func (l *leader) edit(id string, changes ...change) {
	l.write(func(tx *store.Tx) error {
		t, _ := tx.Tasks.Get(id)
		t = model.Shallow(t)
		for _, change := range changes {
			change(t)
		}
		return tx.Update(t)
	})
	synctest.Wait()
}

func (l *leader) stopEngine(until time.Time) {
	l.write(func(tx *store.Tx) error {
		n, _ := tx.Nodes.Get("a")
		return tx.Update(pair.WithRecord(n, pair.Record{Swarmd: "ad", StoppingUntil: until}))
	})
	synctest.Wait()
}

// expect lets some time pass, and checks the state of "new".
func (l *leader) expect(after time.Duration, want state.FilesState) {
	l.t.Helper()
	<-time.After(after)
	synctest.Wait()
	task := l.task("new")
	mayStart := state.DesiredOnNode(task) == api.TaskState_RUNNING
	if got := state.KeptFilesOf(task).State; got != want || mayStart == (want == state.FilesAwaited) {
		l.t.Fatalf("its files are %q, want %q; it may start: %v", got, want, mayStart)
	}
}

func toldToRun(t *api.Task) { t.DesiredState = api.TaskState_RUNNING }

func TestOnlyATaskThatIsToStartGetsTheFiles(t *testing.T) {
	t.Parallel()
	asLeader(t, func(t *testing.T, l *leader) {
		l.expect(time.Hour, state.FilesAwaited)
		if l.handOvers > 0 {
			t.Error("swarmd was asked during the restart delay")
		}
		l.edit("new", toldToRun)
		l.expect(0, state.FilesReceived)
	})
}

func TestASilentSwarmdDelaysTheStart(t *testing.T) {
	t.Parallel()
	asLeader(t, func(_ *testing.T, l *leader) {
		l.answer(0, errors.New("it is down"))
		l.edit("new", toldToRun)
		l.expect(14*time.Second, state.FilesAwaited)
		l.expect(2*time.Second, state.FilesLeftBehind)
	})
}

func TestAFailureIsRetriedForLongerThanTheGracePeriod(t *testing.T) {
	t.Parallel()
	asLeader(t, func(_ *testing.T, l *leader) {
		l.answer(skep.FileHandOverResult_FAILED, nil)
		l.edit("new", toldToRun)
		l.expect(failureLimit, state.FilesAwaited)
		l.expect(failureLimit, state.FilesLeftBehind)
	})
}

func TestTheWaitDoesNotRunWhileTheEngineStops(t *testing.T) {
	t.Parallel()
	asLeader(t, func(t *testing.T, l *leader) {
		l.answer(0, errors.New("it is down"))
		l.edit("new", toldToRun)
		l.stopEngine(time.Now().Add(time.Hour))
		reveals := l.reveals
		l.expect(time.Hour, state.FilesAwaited)
		if l.reveals != reveals {
			t.Error("the containers were revealed before the engine had stopped")
		}
		l.stopEngine(time.Time{})
		l.expect(10*time.Second, state.FilesAwaited)
		l.answer(skep.FileHandOverResult_RECEIVED, nil)
		l.expect(revealRetryInterval, state.FilesReceived)
		if l.reveals == reveals {
			t.Error("the containers were not revealed")
		}
	})
}

func TestAnOverlapStartsClean(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := &leader{swarm: newSwarm(t)}
		l.add("old", func(t *api.Task) { state.SetOutgoing(t, true) })
		l.add("new", prepared, toldToRun, files(state.FilesAwaited))
		m := &machine{Coordinator: &Coordinator{Store: l.store, Ask: l.ask}, id: "a", dueSince: map[string]time.Time{}}
		m.pass(t.Context())
		l.expect(0, state.FilesNotNeeded)
		if !slices.Equal(idsOf(Sources(l.store.Read(), l.task("new"))), []string{"old"}) || l.handOvers > 0 {
			t.Error("want a source, but no request")
		}
	})
}

func TestANewLeaderStartsATaskWhoseMachineHasLostItsSwarmd(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := &leader{swarm: newSwarm(t)}
		l.add("old", crashed)
		l.add("new", prepared, files(state.FilesAwaited))
		l.write(func(tx *store.Tx) error {
			n, _ := tx.Nodes.Get("a")
			return tx.Update(pair.WithRecord(n, pair.Record{}))
		})
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = (&Coordinator{Store: l.store, Ask: l.ask}).Run(ctx) })
		defer running.Wait()
		defer cancel()
		l.expect(time.Minute, state.FilesAwaited)
		l.edit("new", toldToRun)
		l.expect(0, state.FilesNotNeeded)
	})
}
