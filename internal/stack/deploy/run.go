package deploy

import (
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/internal/workload/converge"
	"skep/model"
	"skep/store"
)

// Interval is the time between calls of [Run.Advance].
const Interval = 100 * time.Millisecond

// Swarm is what a run acts on. Its errors have a [model.Kind].
type Swarm interface {
	// Statuses returns the statuses of the services that still exist, by ID.
	Statuses(ctx context.Context, ids []string) (map[string]*skep.ServiceConvergence, error)
	// Apply applies the run's stack. With an error, it returns what it has written, if that is known.
	Apply(ctx context.Context, options *skep.StackOptions) (*skep.ApplyStackResponse, error)
	// Save stores the record. It may add to it.
	Save(ctx context.Context, record *skep.StackDeploy) error
}

// Run is a deploy in progress. It is not safe for concurrent use.
type Run struct {
	record   *skep.StackDeploy
	options  *skep.StackOptions
	services []*service
	byName   map[string]*service

	unsaved bool
	// attempted is set by the first write, which even a timeout of zero allows.
	attempted  bool
	observedAt time.Time
	// stalledSince is when the last service that could make progress stopped doing so, or zero.
	stalledSince time.Time
	// awaitsSites is set while only the check of the sites is missing. A new leader repeats an unfinished check.
	awaitsSites bool
	// checks is nil until that check begins.
	checks []*siteCheck
}

// Resume returns the run of a record, and takes ownership of that.
func Resume(record *skep.StackDeploy, files Files) *Run {
	r := &Run{record: record, options: files.Options, byName: map[string]*service{}}
	for i, declared := range files.Services {
		s := &service{DeployedService: record.Services[i], declared: declared}
		s.unwatched = record.Rollback && (declared.AwaitedToComplete || s.job())
		s.clients = r.clientsOf(s.DeployedService)
		r.services, r.byName[s.Name] = append(r.services, s), s
		r.attempted = r.attempted || s.Written
	}
	return r
}

// Advance takes the steps that are due, until the run has to wait or has its outcome. After an error, it may be
// called again.
func (r *Run) Advance(ctx context.Context, swarm Swarm, now func() time.Time) error {
	for {
		var options *skep.StackOptions
		if !Decided(r.record) {
			statuses, err := swarm.Statuses(ctx, r.watchedIDs())
			if err != nil {
				return err
			}
			r.observe(now(), statuses)
			options = r.next(now())
		}
		if err := r.Save(ctx, swarm); err != nil || options == nil {
			return err
		}
		response, err := swarm.Apply(ctx, options)
		r.Note(now(), response)
		if kind := model.KindOf(err); err != nil && (kind == model.Unavailable || kind == model.Unknown || ctx.Err() != nil) {
			return err
		}
		r.applied(options, response, err)
	}
}

// Save stores the record if it has changed.
func (r *Run) Save(ctx context.Context, swarm Swarm) error {
	if !r.unsaved {
		return nil
	}
	err := swarm.Save(ctx, r.record)
	r.unsaved = err != nil
	return err
}

func (r *Run) watchedIDs() []string {
	var ids []string
	for _, s := range r.services {
		if s.watched() {
			ids = append(ids, s.Id)
			for _, c := range s.clients {
				ids = append(ids, c.id)
			}
		}
	}
	return ids
}

// Note adds writes to the record. A new leader calls it with those that its predecessor could not record.
func (r *Run) Note(now time.Time, response *skep.ApplyStackResponse) {
	for _, c := range response.GetChanges() {
		if s := r.byName[c.Name]; s != nil && c.Kind == store.KindService.String() {
			s.Revision = c.Revision
		}
		if c.Action == skep.StackChange_REMOVE {
			delete(r.record.Unpruned, c.Name)
		}
		if c.Action != skep.StackChange_NONE {
			r.record.Changes = append(r.record.Changes, &skep.StackChange{Kind: c.Kind, Name: c.Name, Action: c.Action, Version: c.Version})
			r.unsaved = true
		}
	}
	for _, written := range response.GetServices() {
		if s := r.byName[store.NameOf(written)]; s != nil && !s.unwatched {
			s.Written, s.Id, s.WrittenAt = true, written.Id, written.GetMeta().GetUpdatedAt()
			s.ExpectsRollback, s.predecessor, r.unsaved = converge.ExpectsRollback(written), "", true
		}
	}
	for name, predecessor := range response.GetWaiting() {
		if s := r.byName[name]; s != nil {
			s.predecessor, s.lastAttempt = predecessor, now
		}
	}
}

// applied draws the conclusions from a write whose result is known.
func (r *Run) applied(options *skep.StackOptions, response *skep.ApplyStackResponse, err error) {
	r.attempted = true
	if r.awaitsSites && options.PruneRest {
		r.record.PrunedAt, r.unsaved = timestamppb.New(r.observedAt), true
	}
	if err != nil {
		r.refused(options, err)
		return
	}
	for _, name := range response.Modified {
		r.yield(name)
	}
	for _, name := range options.Services {
		s := r.byName[name]
		if s.ExitedEarly {
			s.ExitedEarly, s.waiter, r.unsaved = false, nil, true
		}
		if !s.Written && !s.Failed && response.Waiting[name] == "" {
			s.Written, s.predecessor, r.unsaved = true, "", true
		}
	}
	if r.record.Phase == skep.StackDeploy_PRUNING {
		r.pruned()
	}
}

// Inherit makes the services that superseded deploys have written part of this one.
func (r *Run) Inherit(names []string) {
	r.record.Inherited, r.unsaved = slices.Clone(names), true
	for _, name := range names {
		if s := r.byName[name]; s != nil {
			s.Changed, s.Rerouted = true, true
		}
	}
}

// Extend moves the deadline so that the run has its whole timeout from a time on.
func (r *Run) Extend(from time.Time) {
	deadline := from.Add(r.record.Options.GetTimeout().AsDuration())
	if deadline.After(r.record.Deadline.AsTime()) && r.record.Outcome != skep.StackDeploy_SUPERSEDED {
		r.record.Deadline = timestamppb.New(deadline)
	}
}

// Attach adds the options of another request for the same files.
func (r *Run) Attach(options *skep.DeployOptions, now time.Time) {
	own := r.record.Options
	own.Up = own.Up || options.Up
	if options.Atomic {
		own.Atomic, own.Detach = true, false
	}
	if deadline := now.Add(options.Timeout.AsDuration()); deadline.After(r.record.Deadline.AsTime()) {
		own.Timeout, r.record.Deadline = options.Timeout, timestamppb.New(deadline)
	}
	r.unsaved = true
}
