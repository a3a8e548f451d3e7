package plan

import (
	"bytes"
	"context"
	"fmt"
	"sync"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/stack/apply"
	"skep/internal/stack/remark"
	"skep/internal/state"
	"skep/internal/sys/escape"
	"skep/model/swarmname"
)

// Compose lets an unhealthy container serve, so a project can run for years with a wrong health check. This file warns of
// a failing check while Compose still runs the project. It refuses nothing, because the deploy may fix the check, for
// example with a new image.

// warnOfFailingChecks marks the new services whose health check fails under Compose.
func (s *Planner) warnOfFailingChecks(ctx context.Context, r *apply.Request, p *Prediction) {
	changes := serviceChanges(p.Plan.Changes)
	arriving := map[string]*api.ServiceSpec{}
	for _, spec := range r.Specs() {
		name := spec.Annotations.Name
		if state.IsProject(spec) && changes[name].GetAction() == skep.StackChange_CREATE {
			arriving[name] = spec
		}
	}
	if len(arriving) == 0 || s.AskNode == nil {
		return
	}
	index, machines := claims.NewIndex(p.Before), claims.Paired(p.Before)
	reports := make([]*skep.VolumeReport, len(machines))
	var asking sync.WaitGroup
	for i, m := range machines {
		if !index.Reports(m.Engine) {
			continue
		}
		asking.Go(func() {
			// A node that does not answer must not block a deploy. "swarmctl cluster health" reports such a node.
			reports[i], _ = s.AskNode(ctx, m.Engine.GetId(), &skep.NodeTakeInventory{ChecksOfProject: r.Options.Name})
		})
	}
	asking.Wait()
	for i, report := range reports {
		for _, failing := range report.GetFailingComposeChecks() {
			name := swarmname.OfService(r.Options.Name, failing.Service)
			if spec := arriving[name]; spec != nil && keepsCheck(spec, failing) {
				remark.AddWarnings(changes[name], remark.FailingCheck, failingCheckWarning(spec, failing, machines[i].Engine))
			}
		}
	}
}

func testOf(spec *api.ServiceSpec) []string {
	return spec.GetTask().GetContainer().GetHealthcheck().GetTest()
}

// keepsCheck reports whether spec still has the failing test, which the Compose files may have changed or disabled.
func keepsCheck(spec *api.ServiceSpec, failing *skep.FailingComposeCheck) bool {
	if len(testOf(spec)) == 0 {
		return failing.FromImage
	}
	return bytes.Equal(state.CheckTestSum(testOf(spec)), failing.TestSha256)
}

func failingCheckWarning(spec *api.ServiceSpec, failing *skep.FailingComposeCheck, n *api.Node) string {
	check, correction := "its health check", "correct healthcheck.test"
	if len(testOf(spec)) == 0 {
		check, correction = "the health check of its image", "replace it with healthcheck: {test: COMMAND}"
	}
	return fmt.Sprintf("%s fails under Compose, and a swarm runs no unhealthy container, so the service would be down after the move; "+
		"before you stop Compose, %s, or turn it off with healthcheck: {disable: true}; "+
		"'docker inspect %s' on %s shows its output under Health",
		check, correction, escape.Argument(failing.Container), state.NodeName(n))
}
