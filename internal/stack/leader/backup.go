package leader

import (
	"context"
	"fmt"
	"slices"

	"skep/api/skep"
	"skep/internal/stack/apply"
	"skep/internal/stack/deploy"
	"skep/internal/stack/object"
	"skep/internal/stack/plan"
	"skep/internal/state"
	"skep/internal/volumes/claims"
	"skep/model"
	"skep/store"
)

// awaitBackup returns the response to a deploy that has to wait for the backup of its stack, or nil.
func (l *Leader) awaitBackup(ctx context.Context, r *apply.Request, p *plan.Prediction) (*skep.ApplyStackResponse, error) {
	if !r.Options.Deploy.Backup {
		return nil, nil
	}
	stack := r.Options.Name
	for _, d := range object.FileDeploysOf(l.planner.Store.Read(), stack) {
		if d.Phase != skep.StackDeploy_ENDED { // a backup from the middle of a deploy would match no revision
			return l.waitFor(r, "the running deploy to end, because --backup saves the stack between deploys"), nil
		}
	}
	changes := func(c *skep.StackChange) bool { return deploy.Changes(c) || c.Rerun }
	if !slices.ContainsFunc(p.Plan.Changes, changes) {
		return nil, nil
	}
	if data := dataBeforeFirstDeploy(p.Before, r); data != "" {
		return nil, model.Errorf(model.Precondition, "stack %s is not deployed yet, so %s cannot be saved. "+
			"Nothing was changed. Deploy it first with the old tags, and without --backup or --pull", stack, data)
	}
	done, err := l.cfg.BackUp(ctx, stack, r.Options.Record.Id)
	if done || err != nil {
		return nil, err
	}
	response := l.waitFor(r, "") // the client follows the run instead, which is cheaper and has no timeout
	response.AwaitsBackup = true
	return response, nil
}

// dataBeforeFirstDeploy names existing data that a stack without services is about to use, or returns "". Backups cover
// only the data of deployed services.
func dataBeforeFirstDeploy(s *store.Snapshot, r *apply.Request) string {
	if len(object.ServicesOf(s, r.Options.Name)) > 0 {
		return ""
	}
	reports := claims.NewIndex(s)
	ranUnderCompose := len(reports.ComposePredecessors(s, r.Options.Name)) > 0
	for _, spec := range r.Specs() {
		for _, m := range object.MountsOf(spec.Task) {
			if m.Source == "" || !claims.WritesData(nil, m) {
				continue
			}
			for n := range s.Nodes.All() {
				if reports.Volume(n.Id, m.Source) != nil {
					return fmt.Sprintf("volume %s on node %s", m.Source, state.NodeName(n))
				}
			}
			if ranUnderCompose {
				return "the data that it had under Compose"
			}
		}
	}
	return ""
}
