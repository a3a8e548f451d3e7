package datasim

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/restore"
	"skep/internal/stack/deploy/deployserver"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
	"skep/store/revision"
)

const (
	allOlder = "db=app:1 files=app:1 web=app:1 web=app:1"
	allNewer = "db=app:2 files=app:2 web=app:2 web=app:2"
)

// shopStates lead from the backup of revision 1 to the states from which a stack is rolled back.
var shopStates = map[string]func(*shopWorld){
	"a good update": func(w *shopWorld) {
		w.must(w.submit(newer, 0))
		w.finish()
	},
	"a failed rollback": func(w *shopWorld) {
		w.must(w.submit(newer, 0))
		w.finish()
		w.must(w.submit(older, 1))
		w.finish()
		w.backUp()
	},
	"a crashing update": func(w *shopWorld) {
		w.crashes = newer
		w.must(w.submit(newer, 0))
		w.finish()
	},
	"an update under way": func(w *shopWorld) {
		w.must(w.submit(newer, 0))
		for len(w.migrated()) == 0 {
			w.tick()
		}
	},
	"a stopped stack": func(w *shopWorld) {
		w.must(w.submit(newer, 0))
		w.finish()
		w.must(w.operate(skep.StackDeploy_STOP))
		w.finish()
	},
}

// inShop runs a test in which the stack has had a backup with the older version, and has then come to a state.
func inShop(t *testing.T, name string, onFailure api.UpdateConfig_FailureAction, reach, run func(*shopWorld)) {
	t.Helper()
	w := newShopWorld(onFailure)
	defer func() {
		switch reason := recover().(type) {
		case nil:
		case violation:
			t.Fatalf("%s: %v\nrollback: %v\n%s", name, reason.error, w.rollback(), w.Text())
		default:
			panic(reason)
		}
	}()
	w.must(w.submit(older, 0))
	w.finish()
	w.backUp()
	reach(w)
	run(w)
}

// expectRolledBack checks that the older version runs on the restored data, and that nothing is left of the rollback.
func (w *shopWorld) expectRolledBack() {
	w.idle(6)
	if got := w.running(); got != allOlder || len(w.migrated()) > 0 || len(w.restored()) != 2 {
		w.Fatalf("%s runs, %v is migrated and %v is restored", got, w.migrated(), w.restored())
	}
	w.restorer.checkEnded()
	for r := range w.Store.Read().ResourcesOf(state.DeployFilesKind) {
		w.Fatalf("%s remains", r.Id)
	}
}

func (w *shopWorld) expectSuccess() {
	d, _ := collection.Deploys().Get(w.Store.Read(), state.DeployID(shop, w.rollback().Id))
	if d.GetOutcome() != skep.StackDeploy_SUCCEEDED {
		w.Fatalf("the deploy of the rollback is %v", d)
	}
	stored, _ := collection.StackHistories().Get(w.Store.Read(), state.StackHistoryID(shop))
	if !revision.Newest(stored.Revisions).WithData || len(stored.DataReturns) == 0 || revision.Undone(stored.Revisions) != nil {
		w.Fatalf("the history does not end with a recovery of the data: %v", stored)
	}
	w.expectRolledBack()
}

func TestRollbackWithData(t *testing.T) {
	t.Parallel()
	for name, reach := range shopStates {
		for _, onFailure := range []api.UpdateConfig_FailureAction{api.UpdateConfig_PAUSE, api.UpdateConfig_ROLLBACK} {
			inShop(t, fmt.Sprint(name, ", ", onFailure), onFailure, reach, func(w *shopWorld) {
				w.must(w.rollBack())
				w.finish()
				w.expectSuccess()
			})
			// A service that fails in an update returns to its previous spec, or to that of its last task.
			inShop(t, fmt.Sprint(name, ", ", onFailure, ", and the older version crashes"), onFailure, reach, func(w *shopWorld) {
				w.crashes = older
				w.must(w.rollBack())
				w.finish()
				w.must(w.operate(skep.StackDeploy_START))
				w.finish()
				w.idle(20)
			})
		}
	}
}

func TestRollbackWithDataThroughADeathBeforeEveryTransaction(t *testing.T) {
	t.Parallel()
	for fatal, transactions := 0, 1; fatal <= transactions; fatal++ {
		inShop(t, fmt.Sprint("transaction ", fatal), api.UpdateConfig_ROLLBACK, shopStates["a good update"], func(w *shopWorld) {
			n := 0
			w.dies = func() bool { n++; return n == fatal }
			w.must(w.rollBack())
			w.finish()
			w.expectSuccess()
			if fatal == 0 {
				transactions = n
			}
		})
	}
}

// rollbackFault happens at one step of a rollback.
type rollbackFault struct {
	// strike returns the repair, or nil if none is needed.
	strike func(*shopWorld) (repair func())
	// harmless means that the rollback must replace the data all the same.
	harmless bool
}

var rollbackFaults = map[string]rollbackFault{
	"the leader changes": {harmless: true, strike: func(w *shopWorld) func() {
		w.elect()
		return nil
	}},
	"a reply is lost": {harmless: true, strike: func(w *shopWorld) func() {
		w.mover.loseReply = true
		return nil
	}},
	"every machine reboots": {harmless: true, strike: func(w *shopWorld) func() {
		for _, on := range []bool{false, true} {
			w.power(w.a, on)
			w.power(w.b, on)
		}
		w.elect()
		return nil
	}},
	"a machine is off for minutes": {strike: func(w *shopWorld) func() {
		w.power(w.b, false)
		w.pass(3 * time.Minute)
		w.power(w.b, true)
		return nil
	}},
	"a machine is cut off, and its containers run": {strike: func(w *shopWorld) func() {
		w.b.cut = true
		w.updateStatuses()
		w.pass(3 * time.Minute)
		w.b.cut = false
		w.updateStatuses()
		return nil
	}},
	"a disk is full": {strike: func(w *shopWorld) func() {
		w.b.full = true
		return func() { w.b.full = false }
	}},
	"one node refuses its exchange": {strike: func(w *shopWorld) func() {
		w.b.refusesExchange = true
		return func() { w.b.refusesExchange = false }
	}},
	"a restore is cancelled": {strike: func(w *shopWorld) func() {
		_ = w.restorer.cancel("uploads") // it may be too late
		return nil
	}},
	"the rollback is cancelled": {strike: func(w *shopWorld) func() {
		if b := w.rollback(); b.Phase != skep.DataRollback_ENDED {
			_, _ = w.server.Leader.CancelDeploy(context.Background(), &skep.CancelDeployRequest{Stack: shop, Id: b.Id}) // it may be too late
		}
		return nil
	}},
	"a new cluster is forced": {strike: func(w *shopWorld) func() {
		w.must(deployserver.CloseDeploys(context.Background(), w.Store))
		w.must(restore.Close(context.Background(), w.Store))
		w.elect()
		return nil
	}},
	"another client deploys and starts the stack": {harmless: true, strike: func(w *shopWorld) func() {
		if w.rollback().Phase != skep.DataRollback_ENDED && (w.submit(newer, 0) == nil || w.operate(skep.StackDeploy_START) == nil) {
			w.Fatalf("the leader takes a deploy or a start during the rollback")
		}
		return nil
	}},
	"another client runs a one-off container": {harmless: true, strike: func(w *shopWorld) func() {
		if w.rollback().Phase == skep.DataRollback_ENDED {
			return nil
		}
		web, _ := w.Store.Read().Services.Named("web")
		spec := &api.ServiceSpec{
			Annotations: &api.Annotations{Name: "shell", Labels: map[string]string{model.StackLabel: shop, state.OneOffLabel: "web"}},
			Task:        proto.CloneOf(web.Spec.Task), Mode: &api.ServiceSpec_Replicated{Replicated: &api.ReplicatedService{Replicas: 1}},
		}
		w.Do(w, func(tx *store.Tx) error { return tx.Create(&api.Service{Id: "shell", Spec: spec}) })
		w.mayRunOlder["shell"] = true
		return nil
	}},
}

// pass lets some time go by, with a few ticks in between.
func (w *shopWorld) pass(d time.Duration) {
	const parts = 4
	for range parts {
		w.idle(3)
		w.Wait(d / parts)
	}
}

func TestRollbackWithDataThroughAFaultAtEachStep(t *testing.T) {
	t.Parallel()
	for start, faults := range map[string][]string{
		"a good update": slices.Collect(maps.Keys(rollbackFaults)),
		// This stack has the older version already, which matters only when the rollback is given up.
		"a failed rollback": {"the rollback is cancelled", "a machine is off for minutes"},
	} {
		for _, name := range faults {
			fault := rollbackFaults[name]
			t.Run(start+"/"+name, func(t *testing.T) {
				t.Parallel()
				for step, over := 0, false; !over; step++ {
					inShop(t, fmt.Sprint("step ", step), api.UpdateConfig_PAUSE, shopStates[start], func(w *shopWorld) {
						w.must(w.rollBack())
						w.idle(step)
						over = strings.Contains(w.running(), "web=app:1") && len(w.restored()) > 0
						repair := fault.strike(w)
						w.finish()
						w.checkOutcome(fault.harmless)
						if repair != nil {
							repair()
						}
						w.tryAgain()
					})
				}
			})
		}
	}
}

// checkOutcome compares what a rollback says about its end with the machines.
func (w *shopWorld) checkOutcome(mustRestore bool) {
	w.idle(8)
	b, running, migrated := w.rollback(), w.running(), w.migrated()
	var truthful bool
	switch b.Outcome {
	case skep.DataRollback_DEPLOYING:
		truthful = len(migrated) == 0
	case skep.DataRollback_UNCHANGED:
		hadOlder := w.mayRunOlder["db"]
		truthful = len(w.restored()) == 0 && (hadOlder || running == allNewer)
	case skep.DataRollback_STOPPED:
		truthful = len(w.restored()) == 0 && running == ""
	default:
		truthful = b.Outcome == skep.DataRollback_INCOMPLETE && w.operate(skep.StackDeploy_START) != nil
	}
	if !truthful || mustRestore && b.Outcome != skep.DataRollback_DEPLOYING {
		w.Fatalf("the rollback ends as %v, while %q runs and %v is migrated", b.Outcome, running, migrated)
	}
}

// tryAgain checks that the same command completes a rollback that was interrupted.
func (w *shopWorld) tryAgain() {
	if w.running() != allOlder || len(w.migrated()) > 0 {
		w.must(w.rollBack())
		w.finish()
	}
	w.expectRolledBack()
}

func TestAnotherAttemptKeepsWhatTheFirstHasLeft(t *testing.T) {
	t.Parallel()
	inShop(t, "two attempts fail", api.UpdateConfig_PAUSE, shopStates["a good update"], func(w *shopWorld) {
		w.b.refusesExchange = true
		w.must(w.rollBack())
		w.finish()
		first := w.rollback()
		w.b.refusesExchange, w.b.full = false, true
		w.must(w.rollBack())
		w.finish()
		if b := w.rollback(); b.Outcome != skep.DataRollback_INCOMPLETE || w.operate(skep.StackDeploy_START) == nil {
			w.Fatalf("the stack can start after an attempt that has changed nothing")
		}
		w.b.full = false
		w.must(w.rollBack())
		w.finish()
		w.expectSuccess()
		if b := w.rollback(); b.FormerRevision != 2 || len(b.EarlierRestoreIds) != 1 || !slices.Contains(first.RestoreIds, b.EarlierRestoreIds[0]) {
			w.Fatalf("the way back does not lead through the first attempt, whose restores are %v", first.RestoreIds)
		}
	})
}

func TestRollbackWithDataIsRefusedWhileANodeIsUnreachable(t *testing.T) {
	t.Parallel()
	inShop(t, "cut off", api.UpdateConfig_PAUSE, shopStates["a good update"], func(w *shopWorld) {
		w.b.cut = true
		w.updateStatuses()
		if err := w.rollBack(); err == nil || !strings.Contains(err.Error(), "'swarmctl node rm --force b'") {
			w.Fatalf("got %v", err)
		}
		if w.idle(2); w.rollback() != nil || !strings.HasPrefix(w.running(), allNewer) { // a replica has been replaced
			w.Fatalf("the refusal leaves %q", w.running())
		}
	})
}

func TestNextUpdateRunsItsMigrationAgain(t *testing.T) {
	t.Parallel()
	for _, start := range []string{"a good update", "a failed rollback"} {
		inShop(t, start, api.UpdateConfig_PAUSE, shopStates[start], func(w *shopWorld) {
			w.must(w.rollBack())
			w.finish()
			w.watched = false
			began := w.Now()
			w.must(w.submit(newer, 0))
			w.finish()
			job, _ := w.Store.Read().Services.Named("migrate")
			ranAgain := func(t *api.Task) bool { return w.seen[t.Id] && t.Meta.CreatedAt.AsTime().After(began) }
			if !slices.ContainsFunc(slices.Collect(w.Store.Read().TasksOf(job.GetId())), ranAgain) {
				w.Fatalf("the job takes the migration of the replaced data as done")
			}
		})
	}
}

func TestRollbackWithDataKeepsTheNumbersOfTheSlots(t *testing.T) {
	t.Parallel()
	inShop(t, "a gap", api.UpdateConfig_PAUSE, shopStates["a stopped stack"], func(w *shopWorld) {
		web, _ := w.Store.Read().Services.Named("web")
		for task := range w.Store.Read().TasksInSlot(web.Id, 2) {
			task = model.Shallow(task)
			task.Slot = 5
			w.Do(w, func(tx *store.Tx) error { return tx.Update(task) })
		}
		w.elect()
		w.must(w.rollBack())
		w.finish()
		w.expectSuccess()
		if !slices.ContainsFunc(slices.Collect(w.Store.Read().TasksInSlot(web.Id, 5)), func(t *api.Task) bool { return model.Wanted(t.DesiredState) }) {
			w.Fatalf("slot 5 has no task")
		}
	})
}
