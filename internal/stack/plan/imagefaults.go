package plan

import (
	"skep/api"
	"skep/api/skep"
	"skep/internal/service/fit"
	"skep/internal/stack/apply"
	"skep/internal/stack/lookup"
	"skep/internal/stack/remark"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// warnOfImageFaults warns of each node that could run a changed service, but cannot pull the service's shipped image. It
// warns only if that matters: the service is global, has unplaced tasks, runs on that node, or --node names that node.
func warnOfImageFaults(r *apply.Request, p *Prediction) {
	for _, c := range p.Plan.Changes {
		service := p.services[c.Name]
		if service == nil || c.Kind != store.KindService.String() || c.Action == skep.StackChange_NONE {
			continue
		}
		for n := range p.Before.Nodes.All() {
			cannotPull := pair.ImageFault(n) != "" && pair.LacksImage(n, service.Spec.GetTask().GetContainer().GetImage())
			if !cannotPull || !fit.Available(n) || !fit.LacksOnlyImage(n, service.Spec.GetTask()) {
				continue
			}
			isWantedThere := model.IsGlobal(service.Spec) || r.Options.NodeId == n.Id || runsOn(p.Before, c.Name, n)
			if isWantedThere || len(c.Unplaced) > 0 {
				remark.Add(c, remark.Remark{Code: remark.Pull, Text: "node " + state.NodeName(n) + " " + pair.WhyNoImages(n)})
			}
		}
	}
}

func runsOn(s *store.Snapshot, service string, n *api.Node) bool {
	svc, exists := s.Services.Named(service)
	if !exists {
		return false
	}
	for t := range s.TasksOf(svc.Id) {
		if t.NodeId == n.Id && lookup.Live(t) {
			return true
		}
	}
	return false
}
