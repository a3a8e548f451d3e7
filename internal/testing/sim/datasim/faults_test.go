package datasim

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/store"
	"skep/store/collection"
)

// phase is a phase of an operation under the name that moves and restores share.
type phase int

const (
	never phase = iota
	filling
	stopping
	// verifying is the last pass of a move. A restore has verified its data while filling the stage.
	verifying
	exchanging
	claimsMoved
	starting
)

// subject is a move or a restore of the volume of db, which is on a.
type subject struct {
	name    string
	restore bool
	inPlace bool
	// phases holds a function for each of its phases, which runs it until then.
	phases []phaseOf
}

type phaseOf struct {
	phase phase
	name  string
	reach func(scene)
}

// stopInPinning leaves a restore as an earlier leader may have. The loops pass that phase without waiting for a node, and
// db has no pin, so only the record differs from the start of the next phase.
func (s scene) stopInPinning() {
	s.advanceRestoreTo(skep.VolumeRestore_CONFIRMING)
	r := proto.CloneOf(s.lastRestore())
	r.Phase = skep.VolumeRestore_PINNING
	s.must(s.Store.Update(s.t.Context(), func(tx *store.Tx) error { return collection.VolumeRestores().Put(tx, r) }))
}

func subjects() []subject {
	var move, restore []phaseOf
	for i, p := range []phase{filling, stopping, verifying, exchanging, claimsMoved, starting} {
		own := skep.VolumeMove_Phase(i)
		move = append(move, phaseOf{p, own.String(), func(s scene) { s.advanceTo(own) }})
	}
	for i, p := range []phase{filling, stopping, exchanging, claimsMoved, claimsMoved, starting} {
		own := skep.VolumeRestore_Phase(i)
		restore = append(restore, phaseOf{p, own.String(), func(s scene) { s.advanceRestoreTo(own) }})
	}
	restore[skep.VolumeRestore_PINNING].reach = scene.stopInPinning
	return []subject{
		{name: "move", phases: move},
		{name: "restore elsewhere", restore: true, phases: restore},
		{name: "restore in place", restore: true, inPlace: true, phases: restore},
	}
}

// trial is one subject that is under way.
type trial struct {
	scene
	subject
	to *machine
}

func (o trial) cancel() {
	if o.subject.restore {
		_ = o.restorer.cancel("data") // it is refused in the later phases
	} else {
		_ = o.mover.cancel("data")
	}
}

// loseReply has the nodes do the work of the phase without the leader learning of it.
func (o trial) loseReply() {
	o.mover.loseReply = true
	o.mover.work()
	o.mover.loseReply = false
}

func (o trial) outage(m *machine) {
	o.power(m, false)
	o.quiesce()
	o.power(m, true)
}

func (o trial) swarmdOutage(m *machine) {
	for _, m.swarmdUp = range []bool{false, true} {
		o.updateStatuses()
		o.quiesce()
	}
}

// operationFault is a row of the table of faults.
type operationFault struct {
	apply func(trial)
	// These are the last phases in which the fault gives each kind of operation up.
	move, elsewhere, inPlace phase
}

func operationFaults() map[string]operationFault {
	return map[string]operationFault{
		"the source is down":               {func(o trial) { o.outage(o.a) }, exchanging, never, stopping},
		"the destination is down":          {func(o trial) { o.outage(o.to) }, exchanging, exchanging, stopping},
		"the destination's swarmd is down": {func(o trial) { o.swarmdOutage(o.to) }, exchanging, exchanging, stopping},
		"the destination works, and is down before it replies": {
			func(o trial) { o.loseReply(); o.outage(o.to) }, exchanging, exchanging, stopping,
		},
		"a reply is lost":             {trial.loseReply, never, never, never},
		"a new leader lacks a reply":  {func(o trial) { o.loseReply(); o.elect() }, never, never, never},
		"the disk is full":            {func(o trial) { o.to.full = true }, verifying, filling, filling},
		"a deploy":                    {func(o trial) { o.deploy("db", "image=2") }, never, never, never},
		"a cancel":                    {func(o trial) { o.mover.work(); o.cancel() }, exchanging, exchanging, stopping},
		"a cancel after a lost reply": {func(o trial) { o.loseReply(); o.cancel() }, exchanging, exchanging, stopping},
		"a removal and a deploy": {
			func(o trial) { o.removeService("db"); o.deploy("db", "local=data local-data=hold") }, never, never, never,
		},
		"the swarm is restored": {
			func(o trial) { o.takeBackup(); o.scene.restore(o.backups[len(o.backups)-1]) }, exchanging, exchanging, exchanging,
		},
		"the source is drained": {func(o trial) {
			for _, availability := range []string{"drain", "active"} {
				o.set(o.a, availability)
				o.quiesce()
			}
		}, never, never, never},
		"another operation is requested": {func(o trial) {
			request := &skep.PlanVolumeRestoresRequest{Name: "data"}
			if o.moveTo(o.a) == nil || o.moveTo(o.b) == nil || o.restorer.start(request) == "" {
				o.t.Error("it has begun")
			}
		}, never, never, never},
		"the destination never answers": {func(o trial) {
			o.to.hangs = true
			for range 30 {
				o.work()
				o.Wait(time.Minute)
			}
			o.cancel() // for the phases without a deadline, whose time depends on the amount of data
			o.to.hangs = false
		}, exchanging, exchanging, exchanging},
	}
}

func TestFaultInEachPhase(t *testing.T) {
	t.Parallel()
	for name, fault := range operationFaults() {
		for _, sub := range subjects() {
			for _, p := range sub.phases {
				restoreScene(t, fmt.Sprint(name, " in ", p.name, " of a ", sub.name), "local-data=hold restart=any", func(s scene) {
					o, write, until := trial{s, sub, s.b}, s.writes, fault.move
					switch {
					case sub.inPlace:
						o.to, until = s.a, fault.inPlace
						s.restoreTo(o.to)
					case sub.restore:
						until = fault.elsewhere
						s.restoreTo(o.to)
					default:
						s.must(s.moveTo(o.to))
					}
					p.reach(s)
					fault.apply(o)
					o.expectOutcome(p.phase <= until, write)
				})
			}
		}
	}
}

// expectOutcome checks that db runs with the right data, and that an operation that was given up has left nothing.
func (o trial) expectOutcome(givenUp bool, write int) {
	o.t.Helper()
	switch {
	case !o.subject.restore && givenUp:
		o.expectOneCopy(o.a, write)
	case !o.subject.restore:
		o.expectOneCopy(o.to, write)
	case givenUp:
		o.expectUnchanged()
		if o.b.volumes["data"] != nil {
			o.t.Errorf("b keeps a copy after %v", o.lastRestore())
		}
	default:
		o.expectRestored(o.to)
	}
	o.restorer.checkEnded()
}

func TestRestoreWhoseNodeIsCutOffInTheExchange(t *testing.T) {
	t.Parallel()
	// cutOff has the node make the exchange, and go down before it replies.
	cutOff := func(s scene, to *machine) {
		s.restoreTo(to)
		s.advanceRestoreTo(skep.VolumeRestore_EXCHANGING)
		trial{scene: s}.loseReply()
		s.power(to, false)
		s.quiesce()
	}
	expectDoubt := func(s scene) {
		s.t.Helper()
		s.quiesce()
		if r := s.lastRestore(); r.Staged || !strings.Contains(r.Failure, "may have been exchanged") {
			s.t.Errorf("got %v", r)
		}
	}
	restoreScene(t, "the service runs on its old node meanwhile", "local-data=hold", func(s scene) {
		cutOff(s, s.b)
		s.expectOn("db", s.a)
		s.power(s.b, true)
		s.expectUnchanged()
	})
	restoreScene(t, "the node gets back the copy that a move has left", "local-data=hold", func(s scene) {
		s.must(s.moveTo(s.b))
		s.expectOn("db", s.b)
		cutOff(s, s.a)
		s.power(s.a, true)
		s.expectOn("db", s.b)
		if !s.a.volumes["data"].writes[2] {
			s.t.Errorf("the outdated copy has the writes %v", s.a.volumes["data"].writes)
		}
	})
	restoreScene(t, "an older node cannot take it back", "local-data=hold", func(s scene) {
		s.b.omitsIDs = true
		cutOff(s, s.b)
		s.power(s.b, true)
		expectDoubt(s)
	})
	restoreScene(t, "a restored swarm does not take it back", "local-data=hold", func(s scene) {
		cutOff(s, s.b)
		s.takeBackup()
		s.restore(s.backups[1])
		s.power(s.b, true)
		expectDoubt(s)
	})
	restoreScene(t, "it stays once a task has written to it", "local-data=hold", func(s scene) {
		cutOff(s, s.b)
		s.b.swarmdUp = false
		s.power(s.b, true)
		s.deploy("agent", "mode=global local=data constraint=node.hostname==b")
		s.expectOn("agent", s.b)
		s.deploy("agent", "constraint=node.hostname==none")
		s.quiesce()
		s.b.swarmdUp = true
		s.updateStatuses()
		expectDoubt(s)
	})
	restoreScene(t, "in place, only a caller that shows the doubt can cancel", "local-data=hold", func(s scene) {
		cutOff(s, s.a)
		request := &skep.CancelVolumeRestoreRequest{Name: "data"}
		if _, err := s.restorer.server.CancelVolumeRestore(context.Background(), request); err == nil {
			s.t.Fatal("an older swarmctl would say that the data is unchanged")
		}
		request.ShowsWarnings = true
		response, err := s.restorer.server.CancelVolumeRestore(context.Background(), request)
		if err != nil || len(response.Warnings) != 1 {
			s.t.Fatalf("got %v, %v", response, err)
		}
		s.power(s.a, true)
		expectDoubt(s)
		s.expectOn("db", s.a)
	})
}

func TestRestoreNamesTheTaskThatItCouldNotStop(t *testing.T) {
	t.Parallel()
	restoreScene(t, "until its node is back", "local-data=hold", func(s scene) {
		warnings := func() string {
			list, err := s.restorer.server.ListVolumeRestores(context.Background(), &skep.ListVolumeRestoresRequest{})
			s.must(err)
			return strings.Join(list.Restores[0].Warnings, "\n")
		}
		old := s.task("db")
		s.restoreTo(s.b)
		s.advanceRestoreTo(skep.VolumeRestore_STOPPING)
		s.power(s.a, false)
		s.expectRestored(s.b)
		if got := warnings(); !strings.Contains(got, "'docker stop db.1."+old.Id+"'") {
			s.t.Errorf("got the warnings %q", got)
		}
		s.power(s.a, true)
		s.quiesce()
		if got := warnings(); got != "" {
			s.t.Errorf("got the warnings %q after the task has stopped", got)
		}
	})
}
