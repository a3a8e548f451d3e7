package stackcmd

import (
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/servicecmd"
	"skep/internal/stack/deploy"
	"skep/internal/stack/deploy/deployclient"
	"skep/model"
)

// localDeploy runs a deploy and its undo in this process, where the leader cannot: during a takeover's trial, and
// for a stack that is too large to store.
type localDeploy struct {
	*command.App
	forward, undo *localRun
	// before holds the services of an atomic deploy as it found them, by name.
	before map[string]deploy.Observed
	// restores is the revision that the stack matched then, or 0.
	restores uint64
}

// localRun implements [deploy.Swarm] with one request for each step.
type localRun struct {
	*deploy.Run
	*command.App
	request *deployclient.Request
	record  *skep.StackDeploy
	written map[string]*api.ServiceSpec
}

// newLocalDeploy continues after the response to the request that has recorded the revision. history is from
// before that request.
func newLocalDeploy(ctx context.Context, a *command.App, s deployclient.Submission,
	options *skep.DeployOptions, response *skep.ApplyStackResponse, history *skep.ListStackRevisionsResponse,
) (*localDeploy, error) {
	files := s.Request.Files()
	record := deploy.NewRecord(s.Record.Id, files, options, s.Plan, time.Now())
	d := &localDeploy{App: a, forward: newLocalRun(a, s.Request, files, record, response)}
	if !options.Atomic {
		return d, nil
	}
	services, err := d.currentServices(ctx)
	if err != nil {
		return nil, err
	}
	statuses, err := a.Conn.Convergence(ctx, services...)
	revisions := history.GetRevisions()
	succeeded := len(revisions) > 0 && revisions[len(revisions)-1].Outcome == skep.StackRevision_SUCCEEDED
	if succeeded && len(history.Drift) == 0 {
		d.restores = revisions[len(revisions)-1].Number
	}
	noNodes := func(string) (*api.Node, bool) { return nil, false }
	d.before = map[string]deploy.Observed{}
	for _, s := range services {
		drifted := slices.ContainsFunc(history.GetDrift(), func(c *skep.StackChange) bool { return c.Name == command.ServiceName(s) })
		d.before[command.ServiceName(s)] = deploy.Observed{
			Service: s, Status: statuses[s.Id], Released: func() bool { return succeeded && !drifted },
			Unproven: model.UpdateUnfinished(s, slices.Values([]*api.Task{}), noNodes),
		}
	}
	return d, err
}

func newLocalRun(a *command.App, r *deployclient.Request, files deploy.Files, record *skep.StackDeploy, recorded *skep.ApplyStackResponse) *localRun {
	record.Revision, record.Restores = recorded.GetRecorded(), r.Restores()
	run := deploy.Resume(record, files, deploy.Resumption{Unrecorded: recorded})
	return &localRun{Run: run, App: a, request: r, record: record, written: map[string]*api.ServiceSpec{}}
}

func (d *localDeploy) currentServices(ctx context.Context) ([]*api.Service, error) {
	control, err := d.Conn.Control()
	if err != nil {
		return nil, err
	}
	return command.StackServices(ctx, control, d.forward.request.Name())
}

// advance takes the steps of the deploy or its undo that are due, and returns its progress.
func (d *localDeploy) advance(ctx context.Context, id string) (*skep.StackDeploy, error) {
	run := d.forward
	if id != run.record.Id {
		run = d.undo
	}
	err := run.Advance(ctx, run, time.Now)
	if err == nil && run.record.Phase == skep.StackDeploy_UNDOING && d.undo == nil {
		err = d.startUndo(ctx)
	}
	if model.KindOf(err) == model.Unavailable {
		err = status.Error(codes.Unavailable, err.Error())
	}
	return run.Report(), err
}

func (d *localDeploy) startUndo(ctx context.Context) error {
	services, err := d.currentServices(ctx)
	if err != nil {
		return err
	}
	current := map[string]*api.Service{}
	for _, s := range services {
		current[command.ServiceName(s)] = s
	}
	forward := d.forward
	allowed := func(*api.ServiceSpec) bool { return true } // the leader reviews each write
	u := deploy.PlanUndo(forward.request.Files(), d.returnPoints(current), current, allowed)
	if u.Empty() {
		forward.Undone(u.Warnings...)
		return nil
	}
	options, runOptions := deploy.UndoOptions(forward.record, forward.request.Files(), u)
	files := deployclient.UndoRequest(options, u.Services, d.restores).Files()
	sent := slices.Clone(u.Services)
	if options.Prune { // the plan would remove every service that the request lacks
		sent = append(sent, untouchedServices(services, u)...)
	}
	r := deployclient.UndoRequest(options, sent, d.restores)
	steps := stackClient(d.App)
	plan, err := steps.PlanRequest(ctx, r)
	if err != nil {
		return err
	}
	record := deploy.NewRecord(forward.record.Id+" undo", files, runOptions, plan, time.Now())
	record.Undoes, record.Warnings = forward.record.Id, u.Warnings
	options.Record = &skep.StackRecord{Id: record.Id, Restores: d.restores}
	response, err := steps.Apply(ctx, r, options)
	if err != nil {
		return err
	}
	d.undo = newLocalRun(d.App, r, files, record, response)
	forward.Undoing(record.Id)
	return nil
}

// untouchedServices returns the services that an undo neither writes nor removes.
func untouchedServices(services []*api.Service, u deploy.Undo) (untouched []*skep.StackService) {
	for _, s := range services {
		returns := slices.ContainsFunc(u.Services, func(other *skep.StackService) bool { return other.Spec.Annotations.Name == command.ServiceName(s) })
		if !returns && !slices.Contains(u.Remove, command.ServiceName(s)) {
			untouched = append(untouched, &skep.StackService{Spec: s.Spec})
		}
	}
	return untouched
}

// returnPoints returns what undoes the writes of the deploy.
func (d *localDeploy) returnPoints(current map[string]*api.Service) []*skep.ReturnPoint {
	var points []*skep.ReturnPoint
	record := d.forward.record
	for name := range deploy.Touched(record) {
		written, before := d.forward.written[name], d.before[name]
		_, unpruned := record.Unpruned[name]
		removed := !unpruned && !slices.ContainsFunc(record.Services, func(s *skep.DeployedService) bool { return s.Name == name })
		// A refused request does not say what it has written before the error.
		if now := current[name]; written == nil && record.Outcome == skep.StackDeploy_REFUSED {
			removed = now == nil
			if now != nil && (before.Service == nil || now.GetSpecVersion().GetIndex() != before.Service.GetSpecVersion().GetIndex()) {
				written = now.Spec
			}
		}
		if written != nil || removed {
			p := deploy.ReturnPoint(nil, before, written)
			p.Service, points = name, append(points, p)
		}
	}
	return points
}

// Observe implements deploy.Swarm.
func (r *localRun) Observe(ctx context.Context, ids []string) (deploy.Observation, error) {
	var services []*api.Service
	for _, id := range ids {
		services = append(services, &api.Service{Id: id})
	}
	statuses, err := r.Conn.Convergence(ctx, services...)
	return deploy.Observation{Statuses: statuses}, err
}

// RequestSites implements deploy.Swarm. Only a leader can check sites, so this run awaits none.
func (r *localRun) RequestSites(context.Context, deploy.SiteRequest) {}

// Apply implements deploy.Swarm.
func (r *localRun) Apply(ctx context.Context, options *skep.StackOptions) (deploy.Applied, error) {
	response, err := stackClient(r.App).Apply(ctx, r.request, options)
	for _, s := range response.GetServices() {
		r.written[command.ServiceName(s)] = s.Spec
	}
	kind := model.Invalid
	switch exit := command.ExitStatus(err); {
	case err == nil:
		return deploy.Applied{Response: response}, nil
	case exit == command.ExitConflict:
		kind = model.Conflict
	case exit == command.ExitUnavailable, exit == command.ExitTimeout, exit == command.ExitInterrupted, command.OutcomeUnknown(err):
		kind = model.Unavailable
	}
	return deploy.Applied{}, model.Errorf(kind, "%s", r.Conn.ErrorText(err))
}

// Save implements deploy.Swarm. It stores only the outcome, on which the command's result does not depend.
func (r *localRun) Save(ctx context.Context, d *skep.StackDeploy) error {
	if !deploy.Decided(d) {
		return nil
	}
	if d.Phase == skep.StackDeploy_UNDOING {
		d.Text = servicecmd.DeployFailureDetails(ctx, r.App, d)
	}
	outcome := deploy.RevisionOutcome(d)
	if d.Revision == 0 || outcome == skep.StackRevision_UNFINISHED {
		return nil
	}
	history, err := stackHistoryClient(r.Conn)
	if err == nil {
		_, err = history.FinishRevision(ctx, &skep.FinishStackRevisionRequest{Stack: d.Stack, Number: d.Revision, Outcome: outcome})
	}
	if err != nil {
		r.Warn(fmt.Sprintf("the outcome of revision %d was not recorded: %s", d.Revision, r.Conn.ErrorText(err)))
	}
	return nil
}
