package plan

import (
	"fmt"
	"maps"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/network/ingress"
	"skep/internal/sites/site"
	"skep/internal/stack/lookup"
	"skep/internal/stack/remark"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// portWarnings says which ingress ports are closed for a time because they get a new target, in the same
// service or in another. replaced holds the tasks that the update of svc replaces.
func (s *simulation) portWarnings(old, svc *api.Service, replaced []*api.Task) []string {
	var warnings []string
	had := ingress.Entries(old.GetEndpoint().GetPorts())
	for _, e := range ingress.Entries(svc.GetSpec().GetEndpoint().GetPorts()) {
		samePort := func(o state.PortEntry) bool { return ingress.PortOf(o) == ingress.PortOf(e) }
		port := "port " + ingress.PortOf(e).String()
		switch i := slices.IndexFunc(had, samePort); {
		case e.Published == 0:
		case i < 0:
			if from := s.formerOwner(svc, samePort); from != "" {
				warnings = append(warnings,
					fmt.Sprintf("%s moves here from %s: it is closed if the old tasks stop before a new one runs", port, from))
			}
		case had[i].Target != e.Target && s.stopsAllFirst(svc, replaced):
			warnings = append(warnings, port+" gets a new target and is closed until the first new task runs, "+
				"because the update stops every old task first")
		}
	}
	return append(warnings, s.earlierTargetWarnings(svc, replaced)...)
}

// earlierTargetWarnings warns that replacing the tasks of svc will close an ingress port, because of a fault in Docker's
// nftables backend before 29.8. The fault affects a port whose target port an earlier deploy changed, before the swarm had
// a node with that backend.
func (s *simulation) earlierTargetWarnings(svc *api.Service, replaced []*api.Task) []string {
	if !slices.ContainsFunc(replaced, ingress.Extended) || len(ingress.Entries(svc.GetSpec().GetEndpoint().GetPorts())) == 0 {
		return nil
	}
	engines := ingress.EnginesOf(s.Before)
	if engines.Exposed() == "" {
		return nil
	}
	return []string{fmt.Sprintf("the target of one of its ports was changed earlier, so %s will close that port when the old tasks stop, and %s; "+
		"afterwards restart Docker there, or first upgrade it to 29.8 or later", engines.Exposed(), engines.Obstacle())}
}

// checkTargetPorts applies ingress.CheckChange to each service, against the state before the deploy. This refuses a
// published port that moves to another service and gets another target port, where that is unsafe. The simulation misses
// this case, because it waits for the first service's tasks to stop before it deploys the second service, and a real
// deploy may not wait.
func checkTargetPorts(p *Prediction) {
	if p.After == nil || len(p.Plan.Problems) > 0 {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(p.services)) {
		old, _ := p.Before.Services.Named(name)
		svc, _ := p.After.Services.Named(name)
		if err := ingress.CheckChange(p.Before, old, svc.GetSpec()); err != nil {
			p.Plan.Problems = append(p.Plan.Problems, &skep.StackProblem{Kind: store.KindService.String(), Name: name, Message: err.Error()})
		}
	}
}

// warnOfRefusedPorts names a fault of Docker's nftables backend. Every deploy repeats it, because the port does not work.
func warnOfRefusedPorts(p *Prediction) {
	if p.After == nil {
		return
	}
	engines := ingress.EnginesOf(p.After)
	for name, c := range serviceChanges(p.Plan.Changes) {
		svc, _ := p.After.Services.Named(name)
		mayHost := func(n *api.Node) bool { return model.MeetsConstraints(n, svc.GetSpec().GetTask().GetPlacement()) }
		if refusal, found := engines.Refusal(svc, mayHost); found {
			remark.Add(c, remark.Remark{Code: remark.Port, Text: "its " + refusal.What, Next: refusal.Remedy})
		}
	}
}

// formerOwner names another service with a running task that has a matching ingress entry, or returns "".
func (s *simulation) formerOwner(svc *api.Service, matches func(state.PortEntry) bool) string {
	for t := range s.Before.Tasks.All() {
		running := t.GetStatus().GetState() == api.TaskState_RUNNING
		if running && t.ServiceId != svc.Id && slices.ContainsFunc(ingress.Entries(t.GetEndpoint().GetPorts()), matches) {
			return t.GetServiceAnnotations().GetName()
		}
	}
	return ""
}

// stopsAllFirst reports whether the update of svc stops all its running tasks before it starts one.
func (s *simulation) stopsAllFirst(svc *api.Service, replaced []*api.Task) bool {
	var running uint64
	for _, t := range replaced {
		after, _ := s.Store.Read().Tasks.Get(t.Id)
		if overlapped(after) {
			return false
		}
		if t.GetStatus().GetState() == api.TaskState_RUNNING {
			running++
		}
	}
	limit := model.UpdateRules(svc).GetParallelism()
	return running > 0 && (limit == 0 || limit >= running)
}

// hostPortWarnings says from which machine to which the update of svc takes its fixed host ports.
func (s *simulation) hostPortWarnings(old, svc *api.Service, replaced []*api.Task) (warnings []string) {
	if site.HostPorts(old) == "" {
		return nil
	}
	after := s.Store.Read()
	var serving []*skep.HostAddress
	for t := range after.TasksOf(svc.GetId()) {
		if n, placed := after.Nodes.Get(t.NodeId); placed && lookup.Live(t) {
			serving = append(serving, site.AddressOf(n))
		}
	}
	for _, t := range replaced {
		stillServes := slices.ContainsFunc(serving, func(a *skep.HostAddress) bool { return a.NodeId == t.NodeId })
		if n, placed := s.Before.Nodes.Get(t.NodeId); placed && !stillServes {
			warnings = append(warnings, site.PortWarnings(svc, site.AddressOf(n), serving...)...)
		}
	}
	if len(warnings) == 1 && model.UpdateRules(svc).GetOrder() == api.UpdateConfig_START_FIRST {
		warnings[0] += ", or set deploy.update_config.order to stop-first"
	}
	return warnings
}
