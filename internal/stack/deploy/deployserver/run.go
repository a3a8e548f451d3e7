package deployserver

import (
	"context"
	"slices"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/data/fencing"
	"skep/internal/service/depends"
	"skep/internal/sites/verdict"
	"skep/internal/stack/apply"
	"skep/internal/stack/deploy"
	"skep/internal/stack/history"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
	"skep/store/revision"
)

// logsBudget is how long an undo waits for the output of the failed task, whose node may be down.
const logsBudget = 3 * time.Second

// run is a stored deploy. It implements [deploy.Swarm].
type run struct {
	*deploy.Run
	leader *Leader
	record *skep.StackDeploy
	// stored is the resource as it was last read or written.
	stored *api.Resource
	// request and Run are nil once the end of the deploy is stored and swept.
	request *apply.Request
	// sightings gets the result of the check in progress, if there is one. checkedAt is when the last one ended.
	sightings chan map[*skep.AwaitedSite]verdict.Sighting
	checkedAt time.Time
	// confirmations gets the answer of the nodes, while they are asked about the new containers. confirmedAt is when the last came.
	confirmations chan deploy.Confirmation
	confirmedAt   time.Time
	// logs is keyed by the name of the service.
	logs map[string]*logWatch
}

func (r *run) active() bool { return r.record.Phase != skep.StackDeploy_ENDED }

func (r *run) files() deploy.Files {
	return deploy.Files{Options: r.request.Options, Services: r.request.Services}
}

// load returns the deploy with a resource ID, or nil. It reads it again unless the store is as the run left it.
func (l *Leader) load(id string) (*run, error) {
	s := l.planner.Store.Read()
	stored, _ := s.Resources.Get(id)
	if cached := l.runs[id]; cached != nil && cached.stored == stored {
		return cached, nil
	}
	delete(l.runs, id)
	record, ok := state.DeployOf(stored)
	if !ok {
		return nil, nil
	}
	r := &run{leader: l, record: record, stored: stored, logs: map[string]*logWatch{}}
	if r.active() {
		var err error
		if r.request, err = readFiles(s, record); err != nil {
			return nil, err
		}
		r.resume(s)
	}
	l.runs[id] = r
	return r, nil
}

func (r *run) resume(s *store.Snapshot) {
	l := r.leader
	expiredBeforeTerm := r.record.Deadline.AsTime().Before(l.since)
	files := r.files()
	files.StackOrder = depends.Of(s, r.record.Stack)
	r.Run = deploy.Resume(r.record, files, deploy.Resumption{Unrecorded: r.unrecordedWrites(s), At: l.since})
	// A manager that does not run deploys may have been the leader meanwhile, and a client may then have run a newer deploy
	// itself.
	if expiredBeforeTerm && overtaken(s, r.record) {
		r.Close(skep.StackDeploy_SUPERSEDED, "a newer deploy has changed the stack")
	}
}

// unrecordedWrites returns the writes that have a return point, and are not in the record.
func (r *run) unrecordedWrites(s *store.Snapshot) *skep.ApplyStackResponse {
	writes, d := &skep.ApplyStackResponse{}, r.leader.planner.NewDeployment(r.request, r.leader.planner.Store)
	for _, p := range pointsOf(s, r.record) {
		if p.DeployId != r.record.Id {
			continue // it is inherited
		}
		change := &skep.StackChange{Kind: store.KindService.String(), Name: p.Service, Action: skep.StackChange_REMOVE}
		if p.Written == nil {
			if _, unrecorded := r.record.Unpruned[p.Service]; unrecorded {
				writes.Changes = append(writes.Changes, change)
			}
			continue
		}
		recorded := deploy.ServiceOf(r.record, p.Service)
		if recorded == nil || recorded.Written {
			continue
		}
		if current, exists := s.Services.Named(p.Service); exists {
			written := &api.Service{Id: current.Id, Meta: current.Meta, Spec: p.Written}
			change.Action, change.Revision = recorded.Action, d.Revision(written)
			writes.Changes = append(writes.Changes, change)
			writes.Services = append(writes.Services, written)
		}
	}
	return writes
}

// Apply implements deploy.Swarm. Like Compose, it starts the replicas that 'docker stop' has left stopped, even in a service
// that it does not change.
func (r *run) Apply(ctx context.Context, options *skep.StackOptions) (deploy.Applied, error) {
	applied, err := r.write(ctx, options)
	if err != nil {
		return applied, err
	}
	for _, v := range applied.Response.GetServices() {
		if err := fencing.EndHolds(ctx, r.leader.planner.Store, v.GetId()); err != nil {
			return applied, err
		}
	}
	return applied, nil
}

// write writes the selected services. The caller's rights do not limit an undo that returns to what was there.
func (r *run) write(ctx context.Context, options *skep.StackOptions) (deploy.Applied, error) {
	if r.record.Operation != skep.StackDeploy_DEPLOY {
		response, err := r.operate(ctx, options)
		return deploy.Applied{Response: response}, err
	}
	if len(options.Services) == 1 && deploy.ServiceOf(r.record, options.Services[0]).GetSpared() {
		return deploy.Applied{}, r.resumeSpared(ctx, options.Services[0])
	}
	if writers := r.unsavedWriters(ctx, options.Services); len(writers) > 0 {
		return deploy.Applied{UnsavedWriters: writers}, ctx.Err()
	}
	l := r.leader
	pulling, err := r.pullAhead(ctx, options)
	if err != nil {
		return deploy.Applied{}, err
	}
	ctx = l.cfg.Audit(r.asCaller(ctx))
	if r.record.Undoes == "" {
		ctx = l.cfg.Restrict(store.WithReview(ctx, r.keepReturnPoints), r.request.Parts)
	} else {
		ctx = store.WithReview(ctx, r.reviewReplacedFiles)
	}
	d := l.planner.NewDeployment(r.request.With(r.withoutServices(options, pulling)), l.planner.Store)
	// Skip the feature gate: the stack passed it on submission, and it may refuse the stack while a manager is down.
	d.Screen, d.DeployID = nil, r.record.Id
	if r.record.Undoes != "" {
		r.acceptRollbacks(d)
	}
	response, err := d.Apply(ctx)
	return deploy.Applied{Response: response, Pulling: pulling}, err
}

func (r *run) asCaller(ctx context.Context) context.Context {
	c := r.record.Caller
	if c == nil {
		return ctx
	}
	return rights.With(ctx, &rights.Caller{UserID: c.UserId, Name: c.Name, Rights: c.Rights})
}

// checkRights returns why the caller could not have written a spec.
func (r *run) checkRights(s *store.Snapshot, spec *api.ServiceSpec) error {
	return r.leader.cfg.CheckService(r.asCaller(context.Background()), s, spec)
}

// Save implements deploy.Swarm.
func (r *run) Save(ctx context.Context, record *skep.StackDeploy) error {
	if record.Phase == skep.StackDeploy_UNDOING && record.UndoId == "" && record.Text == "" {
		record.Text = r.failureDetails(ctx)
	}
	if record.Phase == skep.StackDeploy_ENDED && record.UndoId == "" {
		r.leader.adviseReload(ctx, record)
	}
	err := r.leader.removePulls(ctx, record)
	if err == nil && record.Phase == skep.StackDeploy_ENDED && record.Outcome != skep.StackDeploy_SUPERSEDED && record.Undoes == "" {
		err = history.CorrectLaterRevisions(ctx, r.leader.planner.Store, record, r.leader.planner.Now())
	}
	if err == nil && record.Phase == skep.StackDeploy_ENDED {
		err = history.RecordSpared(ctx, r.leader.planner.Store, record)
	}
	if err == nil {
		err = r.leader.planner.Store.Update(ctx, func(tx *store.Tx) error { return putDeploy(tx, record) })
	}
	if err != nil {
		delete(r.leader.runs, r.stored.Id)
		return err
	}
	r.stored, _ = r.leader.planner.Store.Read().Resources.Get(r.stored.Id)
	return nil
}

// failureDetails returns the error and the output of the failed task, which an undo may remove.
func (r *run) failureDetails(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, logsBudget)
	defer cancel()
	tasksOf := func(id string) []*api.Task { return slices.Collect(r.leader.planner.Store.Read().TasksOf(id)) }
	return deploy.Details(r.record, tasksOf, r.leader.cfg.Tasks(ctx))
}

// putDeploy stores a record and, once its outcome is final, that of its revision.
func putDeploy(tx *store.Tx, d *skep.StackDeploy) error {
	before, _ := collection.Deploys().Get(tx.Snapshot, state.DeployID(d.Stack, d.Id))
	// An undo that changes nothing shares the revision of the failed deploy. The undo's success must not mark that revision
	// as succeeded.
	undone := func(r *skep.StackRevision) bool {
		return d.Undoes != "" && r.RecordId == d.Undoes && r.Number == d.Revision
	}
	justDecided := deploy.Decided(d) && (before == nil || !deploy.Decided(before))
	hasOutcome := justDecided && deploy.RevisionOutcome(d) != skep.StackRevision_UNFINISHED
	if hasOutcome && !slices.ContainsFunc(revision.List(tx.Snapshot, d.Stack), undone) {
		if err := revision.SetOutcome(tx, d.Stack, d.Revision, deploy.RevisionOutcome(d)); err != nil {
			return err
		}
	}
	if err := collection.Deploys().Put(tx, d); err != nil {
		return model.Errorf(model.KindOf(err), "store the deploy of stack %.80q: %w", d.Stack, err)
	}
	return nil
}
