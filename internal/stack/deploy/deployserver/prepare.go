package deployserver

import (
	"context"
	"slices"
	"strings"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/project/placement"
	"skep/internal/service/converge"
	"skep/internal/stack/apply"
	"skep/internal/stack/deploy"
	"skep/internal/stack/history"
	"skep/internal/stack/lookup"
	"skep/internal/stack/plan"
	"skep/internal/state"
	"skep/internal/sys/escape"
	"skep/model"
	"skep/store"
)

// This file pulls the images of a stack before its deploy, with the jobs of pull.go. The jobs are the only state, so a new
// leader continues. If the client disconnects, the jobs finish their pulls and expire like other jobs that are never
// started.

const (
	// preparationArgument tells the jobs of a preparation from those of a deploy, which removePulls removes.
	preparationArgument = "prepare"
	// preparationWait is how long one request waits for the pulls.
	preparationWait = 5 * time.Second
)

// preparedPull is the pull of one service's image on one node.
type preparedPull struct {
	service string
	node    *api.Node
	job     *api.ServiceSpec
	// required is set if the plan starts a task on the node.
	required bool
}

// PullImages serves the method of that name of skep.PreparationsServer.
func (l *Leader) PullImages(ctx context.Context, r *apply.Request) (*skep.PullImagesResponse, error) {
	if r.Options.Record == nil {
		return nil, model.Errorf(model.Invalid, "a preparation needs a record with an ID")
	}
	if err := history.CheckRecord(r.Options.Record); err != nil {
		return nil, err
	}
	p, err := l.planner.Predict(ctx, r) // this applies the caller's rights
	if err != nil {
		return nil, err
	}
	if plan.HasFaults(p.Plan) {
		first := p.Plan.Problems[0]
		return nil, model.Errorf(model.Invalid, "%s %.80s: %s", first.Kind, first.Name, first.Message)
	}
	pulls := preparedPulls(r, p)
	for deadline := time.Now().Add(preparationWait); ; {
		response, err := l.advancePulls(ctx, pulls)
		if err != nil {
			_ = l.removePreparedPulls(ctx, pulls) // the caller needs the cause of the failure
			return nil, err
		}
		if len(response.Pending) == 0 {
			return response, l.removePreparedPulls(ctx, pulls)
		}
		if time.Now().After(deadline) {
			return response, nil
		}
		select {
		case <-time.After(deploy.Interval):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// preparedPulls returns the pulls for the services of which the prediction starts a task.
func preparedPulls(r *apply.Request, p *plan.Prediction) (pulls []preparedPull) {
	reports := claims.NewIndex(p.Before)
	for _, spec := range r.Specs() {
		name := spec.Annotations.Name
		planned, exists := p.After.Services.Named(name)
		if !exists || spec.GetTask().GetContainer() == nil {
			continue
		}
		starts := map[string]bool{} // by node
		hasNewTask, followsData := false, false
		for t := range p.After.TasksOf(planned.Id) {
			if _, existed := p.Before.Tasks.Get(t.Id); existed {
				continue
			}
			hasNewTask = true
			if t.NodeId == "" { // it may get a node by the time of the deploy
				continue
			}
			starts[t.NodeId] = true
			hasVolume := func(m *api.Mount) bool { return reports.Volume(t.NodeId, m.Source) != nil }
			followsData = followsData || slices.ContainsFunc(lookup.MountsOf(t.Spec), hasVolume)
		}
		if !hasNewTask {
			continue
		}
		spare := maxPullNodes - len(starts)
		if placement.IsSingle(planned.Spec) && len(starts) > 0 { // the deploy chooses the same machine
			spare = 0
		}
		for _, n := range apply.NodesFor(p.After, planned.Spec) {
			if !starts[n.Id] { // the deploy may choose other nodes than its plan
				if followsData || spare <= 0 {
					continue
				}
				spare--
			}
			pulls = append(pulls, newPreparedPull(p.Before, r.Options.Record.Id, spec, n, starts[n.Id]))
		}
	}
	return pulls
}

// plannedPulls is [preparedPulls] for a record.
func plannedPulls(r *apply.Request, p *plan.Prediction) (planned []*skep.PlannedPull) {
	for _, pull := range preparedPulls(r, p) {
		planned = append(planned, &skep.PlannedPull{Service: pull.service, NodeId: pull.node.Id, Required: pull.required})
	}
	return planned
}

// storedPulls returns the pulls of a record. It omits those of a node that is down or was removed, which starts no task.
func storedPulls(s *store.Snapshot, id string, r *apply.Request, stored []*skep.PlannedPull) (pulls []preparedPull) {
	for _, planned := range stored {
		n, _ := s.Nodes.Get(planned.NodeId)
		for _, spec := range r.Specs() {
			if spec.Annotations.Name == planned.Service && !model.NodeLost(n) {
				pulls = append(pulls, newPreparedPull(s, id, spec, n, planned.Required))
			}
		}
	}
	return pulls
}

// newPreparedPull returns the pull with which the preparation with an ID gets the image of spec onto n.
func newPreparedPull(s *store.Snapshot, id string, spec *api.ServiceSpec, n *api.Node, required bool) preparedPull {
	name := spec.Annotations.Name
	job := pullSpec(s, pullPrefix(id, name)+shortHash(n.Id), spec, n)
	job.Task.GetContainer().Command = []string{pullCommand, preparationArgument}
	return preparedPull{service: name, node: n, job: job, required: required}
}

// advancePulls creates the jobs that are missing, and reports on all. It fails if a required pull has.
func (l *Leader) advancePulls(ctx context.Context, pulls []preparedPull) (*skep.PullImagesResponse, error) {
	response := &skep.PullImagesResponse{}
	for _, p := range pulls {
		t, err := l.pullTask(ctx, p.job)
		if err != nil {
			return nil, lookup.ErrorOf(store.KindService, p.service, err)
		}
		reached, cause := t.GetStatus().GetState(), t.GetStatus().GetErr()
		rejected := reached == api.TaskState_REJECTED
		if rejected {
			cause = state.ErrorOf(t)
		}
		unplaced := reached == api.TaskState_PENDING && cause != ""
		pull := &skep.ImagePull{Service: p.service, NodeName: state.NodeName(p.node), Error: cause}
		switch {
		case reached == api.TaskState_READY:
		case rejected && p.required:
			text := "service " + p.service + ": node " + pull.NodeName + " cannot get its image: " + escape.Line(cause)
			advice := converge.LoginAdvice(p.job.Task.GetContainer().Image, cause)
			return nil, model.Errorf(model.Precondition, "%s", strings.TrimSpace(text+"\n"+advice))
		case rejected, unplaced && !p.required:
			response.Failed = append(response.Failed, pull)
		default:
			response.Pending = append(response.Pending, pull)
		}
	}
	return response, nil
}

// removePreparedPulls removes the jobs of a preparation that has ended.
func (l *Leader) removePreparedPulls(ctx context.Context, pulls []preparedPull) error {
	control := l.planner.Control(l.planner.Store)
	for _, p := range pulls {
		job, exists := l.planner.Store.Read().Services.Named(p.job.Annotations.Name)
		if !exists {
			continue
		}
		_, err := control.RemoveService(ctx, &api.RemoveServiceRequest{ServiceId: job.Id})
		if lookup.IgnoreNotFound(err) != nil {
			return err
		}
	}
	return nil
}
