package life

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"time"
)

// round is one run of a plan.
type round struct {
	plan
	swarm  *swarm
	began  time.Time
	ended  time.Time
	steps  []*step
	victim *node
	// repaired is closed when the fault is over and the swarm is whole again.
	repaired chan struct{}
	// drained is a node to activate once the operations have ended.
	drained *node
	// before and after have the only writer of each database, when the round begins and once the swarm has settled.
	before, after map[*database]*writer
	// restores has the restore that has replaced a database's data in this round, if any.
	restores map[*database]*transfer
	// replaced has the rows that those restores have lost.
	replaced map[*database][]ack
}

// play runs a round on a swarm that has settled, checks it, and leaves the swarm clean.
func (s *swarm) play(ctx context.Context, p plan) (*round, error) {
	r := &round{
		plan: p, swarm: s, began: time.Now(), repaired: make(chan struct{}),
		restores: map[*database]*transfer{}, replaced: map[*database][]ack{},
	}
	phases := []func(context.Context) error{
		r.cast, r.act, r.settle, r.checkRows, r.checkStatuses, r.checkSilence, r.checkBackups, r.cleanUp, r.checkMessages,
	}
	for _, phase := range phases {
		if err := phase(ctx); err != nil {
			return nil, err
		}
	}
	return r, nil
}

// cast gives each role of the plan to a node.
func (r *round) cast(ctx context.Context) (err error) {
	if r.before, err = r.swarm.awaitWriters(ctx); err != nil {
		return err
	}
	for _, planned := range r.plan.steps {
		s, err := r.newStep(ctx, planned)
		if err != nil {
			return err
		}
		r.steps = append(r.steps, s)
	}
	leading, err := r.swarm.leader(ctx)
	if err != nil {
		return err
	}
	first := r.steps[0]
	r.victim = map[role]*node{leader: leading, source: first.source, destination: first.destination}[r.fault.victim]
	for _, s := range r.steps {
		candidates := r.swarm.nodesExcept(leading, r.victim)
		if s.anyManager {
			candidates = r.swarm.nodes
		}
		s.entry = candidates[s.entryChoice%len(candidates)]
	}
	if r.fault.victim == entry {
		r.victim = first.entry
	}
	r.swarm.journal.printf("%s leads", leading.Name)
	return nil
}

func (r *round) newStep(ctx context.Context, planned plannedStep) (*step, error) {
	s := &step{
		plannedStep: planned, round: r, db: r.swarm.databases[planned.database],
		progress: make(chan struct{}), signals: make(chan syscall.Signal, 1),
	}
	s.noteProgress = sync.OnceFunc(func() { close(s.progress) })
	current := r.before[s.db]
	var err error
	if s.source, err = r.swarm.nodeNamed(current.hostname); err != nil {
		return nil, err
	}
	s.destination = r.swarm.nodesExcept(s.source)[planned.destinationChoice]
	revisions, err := r.swarm.revisions(ctx, s.db)
	for _, revision := range revisions {
		hasVersion := revision.Message != "" // the undo of a failed deploy has no message
		if revision.Outcome == "SUCCEEDED" && hasVersion && (revision.Message != current.version || s.earlier.Number == "") {
			s.earlier = revision
		}
	}
	return s, err
}

// act runs the operations and the fault, and returns when all commands have ended and the fault is repaired.
func (r *round) act(ctx context.Context) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	if r.fault.untilDown {
		if err := r.inject(ctx); err != nil {
			return err
		}
		if err := r.swarm.awaitDown(ctx, r.victim); err != nil {
			return err
		}
	}
	var running sync.WaitGroup
	for _, s := range r.steps {
		running.Go(func() {
			defer s.noteProgress()
			pause(ctx, s.delay)
			if err := s.operation.run(ctx, s); err != nil {
				fail(err)
			}
		})
	}
	if err := r.disturb(ctx); err != nil {
		fail(err)
	}
	running.Wait()
	return context.Cause(ctx)
}

// disturb injects the fault unless it is in place already, and repairs it.
func (r *round) disturb(ctx context.Context) error {
	if !r.fault.untilDown {
		if !r.early {
			<-r.steps[0].progress
		}
		pause(ctx, r.faultDelay)
		if err := r.inject(ctx); err != nil {
			return err
		}
	}
	if repair := r.fault.harm.repair; repair != nil {
		pause(ctx, r.faultLasts)
		r.swarm.journal.printf("REPAIR %s", r.victim.Name)
		if err := repair(ctx, r.victim); err != nil {
			return err
		}
	}
	if err := until(ctx, "all nodes are back", func() error { return r.swarm.whole(ctx) }); err != nil {
		return err
	}
	r.swarm.journal.printf("all nodes are back")
	close(r.repaired)
	return nil
}

func (r *round) inject(ctx context.Context) error {
	r.swarm.journal.printf("FAULT: %s %s", r.fault.harm.name, r.victim.Name)
	return r.fault.harm.inject(ctx, r.victim, r.steps[0])
}

// settle waits until the leader has finished what the commands began, and notes the result.
func (r *round) settle(ctx context.Context) (err error) {
	s := r.swarm
	if err := until(ctx, "all operations have ended", func() error { return s.idle(ctx) }); err != nil {
		return err
	}
	if r.drained != nil {
		if err := s.require(ctx, "node", "activate", r.drained.Name); err != nil {
			return err
		}
	}
	if r.after, err = s.awaitWriters(ctx); err != nil {
		return err
	}
	s.journal.printf("the swarm has settled")
	restores, err := s.transfers(ctx, "restores")
	for _, restore := range restores {
		for _, db := range s.databases {
			if restore.Restored && restore.StartedAt.After(r.began) && restore.Data[0].Name == db.volume() {
				r.restores[db] = &restore
			}
		}
	}
	return err
}

// checkStatuses requires that every exit status is true, and that nothing has changed that no operation asked for.
func (r *round) checkStatuses(ctx context.Context) error {
	var errs []error
	for _, s := range r.steps {
		errs = append(errs, s.operation.judge(ctx, s))
	}
	for _, db := range r.swarm.databases {
		before, after := r.before[db], r.after[db]
		unaskedMove := after.hostname != before.hostname && !r.changes(db, data) && r.drained == nil
		unaskedUpdate := after.version != before.version && !r.changes(db, spec)
		if unaskedMove || unaskedUpdate {
			errs = append(errs, fmt.Errorf("%s went from %s to %s, which no command asked for", db.stack, before, after))
		}
	}
	return errors.Join(errs...)
}

// checkSilence requires that silence alone has stopped no database. Its volume is held, so nothing could replace it.
func (r *round) checkSilence(context.Context) error {
	drains := r.hasStep(func(s *step) bool { return s.operation.changes&availability != 0 })
	if !r.fault.harm.onlySilences || drains {
		return nil
	}
	for _, db := range r.swarm.databases {
		if before, after := r.before[db], r.after[db]; after.container != before.container && !r.changes(db, spec|data) {
			return fmt.Errorf("%s went from %s to %s, although a node was only silent", db.stack, before, after)
		}
	}
	return nil
}

// changes reports whether an operation of the round changes something of a database.
func (r *round) changes(db *database, what subject) bool {
	return slices.ContainsFunc(r.steps, func(s *step) bool { return s.db == db && s.operation.changes&what != 0 })
}
