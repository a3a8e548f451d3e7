package deployserver

import (
	"cmp"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/internal/stack/apply"
	"skep/internal/stack/deploy"
	"skep/internal/stack/lookup"
	"skep/internal/stack/plan"
	"skep/model"
	"skep/store"
)

// The leader stores nothing for a deploy that has to wait. The client repeats its request, and sends back the time at
// which its wait began. That keeps the order of several waiting deploys, also if the leader changes.

// waitFor returns the response that makes the client of r wait for something.
func (l *Leader) waitFor(r *apply.Request, what string) *skep.ApplyStackResponse {
	since := cmp.Or(r.Options.Deploy.WaitingSince, timestamppb.New(l.planner.Now()))
	return &skep.ApplyStackResponse{WaitsFor: what, WaitingSince: since}
}

// checkNoNewerDeploy refuses a deploy that has waited, if it would overwrite what a later deploy has changed meanwhile.
func checkNoNewerDeploy(r *apply.Request, p *plan.Prediction) error {
	since := r.Options.Deploy.WaitingSince
	if since == nil {
		return nil
	}
	for _, other := range lookup.FileDeploysOf(p.Before, r.Options.Name) {
		arrivedAt := cmp.Or(other.Options.GetWaitingSince(), other.StartedAt)
		if other.Undoes != "" || !arrivedAt.AsTime().After(since.AsTime()) {
			continue
		}
		touched := deploy.Touched(other)
		for _, c := range p.Plan.Changes {
			if c.Kind == store.KindService.String() && deploy.Changes(c) && touched[c.Name] {
				return model.Errorf(model.Conflict, "%s while this one waited, so nothing was deployed; "+
					"for its outcome, run 'swarmctl stack wait %s'", supersededBy(other), other.Stack)
			}
		}
	}
	return nil
}
