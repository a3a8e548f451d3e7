package plan

import (
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/stack/remark"
	"skep/internal/state"
	"skep/model/swarmname"
	"skep/store"
)

// noteWatchtower says that a move from Compose ends the updates by Watchtower, which skips an image with a digest.
func noteWatchtower(stack string, specs []*api.ServiceSpec, p *Prediction) {
	x := claims.NewIndex(p.Before)
	var nodes []string
	for n := range p.Before.Nodes.All() {
		report := x.Inventory(n.GetId()).GetReport()
		losesUpdates := func(c *skep.ComposePredecessor) bool {
			return c.Project == stack && movesWithUpdates(p.Before, specs, swarmname.OfService(stack, c.Service))
		}
		if report.GetRunsWatchtower() && slices.ContainsFunc(report.GetComposePredecessors(), losesUpdates) {
			nodes = append(nodes, state.NodeName(n))
		}
	}
	if len(nodes) == 0 {
		return
	}
	slices.Sort(nodes)
	remark.AddToStack(p.Plan, remark.Remark{
		Code: remark.Watchtower, Severity: remark.Note,
		Text: "Watchtower runs on " + strings.Join(nodes, ", ") + ", but will no longer update this project",
		Next: "to have Skep update a service, give it x-skep: {update: weekly}",
	})
}

// movesWithUpdates reports whether the deploy creates the named service, with an image that Watchtower could update and Skep will not.
func movesWithUpdates(before *store.Snapshot, specs []*api.ServiceSpec, name string) bool {
	i := slices.IndexFunc(specs, func(spec *api.ServiceSpec) bool { return spec.GetAnnotations().GetName() == name })
	if _, deployed := before.Services.Named(name); deployed || i < 0 {
		return false
	}
	if state.HasAutoUpdates(specs[i]) {
		return false
	}
	c := specs[i].GetTask().GetContainer()
	return !state.IsShipped(c.GetImage()) && !strings.EqualFold(c.GetLabels()[state.WatchtowerEnableLabel], "false")
}
