package transfer

import (
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/service/directstop"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
	"skep/store/loop"
)

// retention is how long an operation is listed after it has ended.
const retention = 24 * time.Hour

// Record is a stored move or restore.
type Record interface {
	proto.Message
	GetId() string
	GetTo() *skep.MoveEndpoint
	GetPhaseSince() *timestamppb.Timestamp
	GetPhaseDone() bool
	GetStaged() bool
}

// Driver runs the operations of one kind. All fields but BlocksTasks, Idle and WakesIdle are required.
type Driver[R Record] struct {
	// Name is "volume move" or "volume restore".
	Name string
	// Records are stored as resources of ResourceKind, with the IDs that ResourceID gives them.
	Records      collection.Collection[R]
	ResourceKind string
	ResourceID   func(id string) string
	Tracker      *Tracker

	// Phase returns the name of the phase of a record, and Ended whether that is the last.
	Phase func(R) string
	Ended func(R) bool
	// BlocksTasks reports whether an operation that has ended still has tasks to release.
	BlocksTasks func(R) bool
	// Needs returns the nodes that take part in the phase of a record.
	Needs func(R) []*skep.MoveEndpoint
	// End ends an operation, which lets its tasks start. failure is empty if it has succeeded.
	End func(r R, failure string, now time.Time)
	// Unstage records that the destination has no stage any more.
	Unstage func(R)

	// Advance changes a record if its phase is over, and otherwise does what the phase requires.
	Advance func(*Step[R], R)
	// Idle is called after a step that has changed no record.
	Idle func(*Step[R])
	// WakesIdle selects further changes of resources after which Idle is called.
	WakesIdle func(store.Change) bool
	// Perform does the work of a phase, which for an operation that has ended is to remove its stage. If it succeeds,
	// it returns the change to the record that says so.
	Perform func(context.Context, *store.Snapshot, R) (done func(R), _ error)
	// Retries reports whether to repeat work that has failed some number of times.
	Retries func(r R, failure error, attempts int) bool
}

// key is the only key of a loop: operations are few, and they compete for the same room.
type key struct{}

// Loop returns the loop that runs the operations. It must come before the scheduler.
func (d *Driver[R]) Loop() loop.Any {
	active := false
	return loop.Loop[key]{
		Name: d.Name + "s",
		Keys: func(c store.Change, dirty func(key)) {
			r, _ := c.New.(*api.Resource)
			nodeRemoved := c.Kind == store.KindNode && c.New == nil
			concernsIdle := d.WakesIdle != nil && r != nil && d.WakesIdle(c)
			if active || nodeRemoved || concernsIdle || r.GetKind() == d.ResourceKind {
				dirty(key{})
			}
		},
		All: func(_ *store.Snapshot, dirty func(key)) { dirty(key{}) },
		Plan: func(env *loop.Env, s *store.Snapshot, _ []key, out *loop.Plan[key]) {
			records := d.Records.All(s)
			active = slices.ContainsFunc(records, d.isActive)
			step := &Step[R]{Now: env.Now, Snapshot: s, Out: out, driver: d}
			step.run(records)
		},
	}
}

// isActive reports whether any change in the store may give r something to do.
func (d *Driver[R]) isActive(r R) bool {
	if !d.Ended(r) || r.GetStaged() {
		return true
	}
	return d.BlocksTasks != nil && d.BlocksTasks(r)
}

// Step is one call of the loop.
type Step[R Record] struct {
	Deadlines
	Snapshot *store.Snapshot
	Out      *loop.Plan[key]
	driver   *Driver[R]
	over     bool
}

// run changes at most one record, so that each decision sees the writes of the one before.
func (p *Step[R]) run(records []R) {
	for _, r := range records {
		next := proto.CloneOf(r)
		p.driver.Advance(p, next)
		if !proto.Equal(r, next) {
			p.Put(next)
			p.Again()
		}
		if p.over {
			return
		}
	}
	if p.driver.Idle != nil {
		p.driver.Idle(p)
	}
	if !p.Next.IsZero() {
		p.Out.WakeAt(key{}, p.Next)
	}
}

// Put stores a record.
func (p *Step[R]) Put(r R) {
	_ = p.driver.Records.Plan(p.Snapshot, p.Out, r) // it was decoded, so it can be encoded
}

// Again ends this step after the current record, and has the loop called again.
func (p *Step[R]) Again() {
	p.over = true
	p.Out.Again(key{})
}

// Full reports whether this step can take no more writes. The loop is then called again.
func (p *Step[R]) Full() bool {
	if !p.Out.Full() {
		return false
	}
	p.Out.Again(key{})
	return true
}

// Stop tells a task to stop. It returns false if that must wait for the next step.
func (p *Step[R]) Stop(t *api.Task, reason state.Stop) bool {
	if !model.Wanted(t.GetDesiredState()) {
		return true
	}
	if p.Full() {
		return false
	}
	t = model.Shallow(t)
	directstop.Order(p.Snapshot, t)
	state.SetStopped(t, reason)
	p.Out.Update(t)
	return true
}

// Work has the work of the phase of r done.
func (p *Step[R]) Work(r R) {
	p.Out.Effect(work[R]{p.driver, r.GetId(), p.driver.Phase(r)})
}

// Tidy does what is left of an operation that has ended. The stage is removed as soon as its node can be reached.
func (p *Step[R]) Tidy(r R) {
	if !r.GetStaged() {
		if p.Expired(r.GetPhaseSince().AsTime(), retention) {
			record, _ := p.Snapshot.Resources.Get(p.driver.ResourceID(r.GetId()))
			p.Out.Delete(record)
		}
		return
	}
	if _, exists := p.Snapshot.Nodes.Get(r.GetTo().GetNodeId()); !exists {
		p.driver.Unstage(r)
		return
	}
	if Unreachable(p.Snapshot, r.GetTo()) == nil {
		p.Work(r)
	}
}
