package datasim

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/jobs/schedule/scheduleserver"
	"skep/internal/move"
	"skep/internal/project/placement"
	"skep/manager/allocator"
	"skep/manager/assignments"
	"skep/manager/orchestrator"
	"skep/manager/reaper"
	"skep/manager/scheduler"
	"skep/store"
	"skep/store/loop/looptest"
)

// sharedBy is the service whose volume the job mounts.
const sharedBy = "db"

// world is a swarm and its machines.
type world struct {
	*looptest.Cluster
	rand     *rand.Rand
	log      strings.Builder
	machines []*machine
	created  int // services
	backups  []backup
	mover    *mover
	restorer *restorer

	data       map[slot]*datum
	writes     int
	placements map[string]*assignment // by task ID
	raced      map[string]bool        // by task ID; see noteDeletion
	// uploads holds the latest write of each slot in [RunWithImageVolumes].
	uploads map[slot]*upload
	// unsettled is set while the loops have not seen the latest answer.
	unsettled bool
	// losesNothing is set if no event justifies a start without the latest write.
	losesNothing bool
	// registryFails is set while no image can be looked up or pulled, and storageFails while the repository cannot be used.
	registryFails, storageFails bool
}

type backup struct {
	state *store.Snapshot
	// known holds the data that had been reported by then.
	known map[*datum]bool
	// placements come back with their tasks, which an earlier restore may have removed.
	placements map[string]*assignment
}

// violation is the panic value that aborts a run.
type violation struct{ error }

// Helper implements looptest.TB.
func (w *world) Helper() {}

// Fatalf implements looptest.TB.
func (w *world) Fatalf(format string, args ...any) { panic(violation{fmt.Errorf(format, args...)}) }

func (w *world) must(err error) {
	if err != nil {
		w.Fatalf("%v", err)
	}
}

func (w *world) draw(format string, args ...any) { w.Draw(w, fmt.Sprintf(format, args...)) }

// newWorld returns a swarm of the machines a, b and so on.
func newWorld(seed uint64, machines int) *world {
	w := &world{
		rand: rand.New(rand.NewPCG(seed, 0)),
		data: map[slot]*datum{}, placements: map[string]*assignment{}, raced: map[string]bool{}, uploads: map[slot]*upload{},
	}
	w.mover, w.restorer = newMover(w), newRestorer(w)
	w.Cluster = looptest.New(
		orchestrator.Loop(), scheduleserver.Loop(), allocator.Loop(), w.mover.server.Mover.Loop(), w.restorer.server.Restorer.Loop(),
		scheduler.Loop(), reaper.Loop(), assignments.Orphans("m1"))
	w.mover.server.Store, w.restorer.server.Store = w.Store, w.Store
	for i := range machines {
		m := &machine{name: string(rune('a' + i))}
		w.machines = append(w.machines, m)
		w.rebuild(m)
	}
	w.draw("retain 1")
	return w
}

// machineOf returns the machine whose engine has this node ID now, or nil.
func (w *world) machineOf(nodeID string) *machine {
	if i := slices.IndexFunc(w.machines, func(m *machine) bool { return m.id == nodeID }); i >= 0 {
		return w.machines[i]
	}
	return nil
}

func (w *world) settle() {
	w.Settle(w)
	w.unsettled = false
	w.mover.observe()
	w.restorer.observe()
	w.noteAssignments(w.Store.Read())
}

// work lets the loops, the collector and the engines act once.
func (w *world) work() {
	w.settle()
	w.mover.work()
	for _, m := range w.machines {
		w.deliver(m)
		w.ask(m)
		w.deliver(m)
	}
	w.settle()
	for _, m := range w.machines {
		w.runEngine(m)
	}
}

// quiesce works until nothing changes any more, even if time passes.
func (w *world) quiesce() {
	for idle, rounds := 0, 0; idle < 2; rounds++ {
		before := w.Store.Read()
		if w.work(); w.Store.Read() != before || len(w.mover.effects) > 0 {
			idle = 0
		} else {
			idle++
			w.Wait(time.Minute)
		}
		if rounds > 200 {
			w.Fatalf("the swarm does not come to rest")
		}
	}
}

// deploy creates or updates a service. A new one gets a new ID.
func (w *world) deploy(name, options string) {
	if svc, exists := w.Store.Read().Services.Named(name); exists {
		w.draw("service %s %s", svc.Id, options)
		return
	}
	w.created++
	w.draw("service %s-%d name=%s delay=1s update.monitor=1s update.failure=continue %s", name, w.created, name, options)
}

func (w *world) removeService(name string) {
	if svc, exists := w.Store.Read().Services.Named(name); exists {
		w.draw("remove service %s", svc.Id)
	}
}

func (w *world) takeBackup() {
	b := backup{w.Store.Read(), map[*datum]bool{}, maps.Clone(w.placements)}
	for _, d := range w.data {
		b.known[d] = d.reported && !d.forgotten
	}
	w.backups = append(w.backups, b)
}

// restore replaces the swarm's state. A machine that has joined since the backup is no member afterwards.
func (w *world) restore(b backup) {
	state, err := claims.SwarmRestored(b.state, w.Now())
	w.must(err)
	w.replaceState(b, state)
}

// replaceState gives the swarm a state that was made from the backup b.
func (w *world) replaceState(b backup, state *store.Snapshot) {
	var file bytes.Buffer
	_, err := state.WriteTo(&file)
	w.must(err)
	w.Store.Follow()
	w.must(w.Store.Restore(&file))
	w.Lead()
	clear(w.mover.effects)
	w.must(move.Close(context.Background(), w.Store))
	w.restorer.swarmRestored()
	for _, m := range w.machines {
		m.answer, m.lastAskFailed = nil, false
	}
	for at, d := range w.data {
		d.forgotten, d.diverged = !b.known[d], d.diverged || w.runsOnOtherCopy(state, at, d)
		d.joinedLate = false
		if w.onlyRivalIsMarked(d) {
			delete(w.data, at)
		}
	}
	w.forgetOutdated("data", "twin") // their nodes may not have marked them yet
	maps.Copy(w.placements, b.placements)
	for id := range w.placements {
		if t, _ := state.Tasks.Get(id); t.GetNodeId() == "" {
			delete(w.placements, id)
		}
	}
	w.awaitSessions()
	w.updateStatuses()
}

// release releases the unused claims and the records that match.
func (w *world) release(matches func(*skep.VolumeClaim) bool) {
	s := w.Store.Read()
	for _, c := range append(claims.List(s), claims.NewIndex(s).Awaited(s)...) {
		if c.State != skep.VolumeClaim_IN_USE && matches(c) {
			w.Do(w, func(tx *store.Tx) error { return placement.Release(tx, []*skep.VolumeClaim{c}) })
			w.forget(c)
			w.restorer.decided(c)
		}
	}
}

// confirm accepts the volume on a machine, and returns the refusal if there is one.
func (w *world) confirm(volume string, m *machine) error {
	w.deliver(m)
	w.ask(m)
	w.deliver(m)
	_, err := w.Store.Propose(func(tx *store.Tx) error {
		request := &skep.ConfirmClaimsRequest{Volume: volume, Node: m.name}
		x := claims.NewIndex(tx.Snapshot)
		writes, err := x.Confirmed(tx.Snapshot, x, request, tx.Now())
		if err != nil {
			return err
		}
		for _, c := range writes.Claims() {
			w.forget(c)
			w.restorer.decided(c)
		}
		return writes.Apply(tx)
	})
	return err
}
