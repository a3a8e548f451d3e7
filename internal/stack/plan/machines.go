package plan

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/project/placement"
	"skep/internal/stack/apply"
	"skep/internal/stack/lookup"
	"skep/internal/stack/remark"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/internal/sys/escape"
	"skep/store"
)

// maxNamedServices limits how many services the note about a project's machines names for each machine.
const maxNamedServices = 3

// describeMachines says where a project will run, if the swarm has a choice.
func describeMachines(r *apply.Request, p *Prediction) {
	if p.After == nil || !r.IsProject() || !lookup.HasSeveralMachines(p.Before) {
		return
	}
	stack := r.Options.Name
	machines := placement.New(p.After, claims.NewIndex(p.After)).Machines(stack)
	p.Plan.Machines = machines
	if len(machines) == 0 {
		return
	}
	requested, isRequested := p.After.Nodes.Get(r.Options.NodeId)
	isElsewhere := func(m *skep.ServiceMachine) bool { return m.NodeId != requested.GetId() }
	switch isNew := len(lookup.ServicesOf(p.Before, stack)) == 0; {
	case isNew && isRequested:
		remark.AddToStack(p.Plan, remark.Remark{Code: remark.Machine, Severity: remark.Note, Text: stack + " will run on " + nameMachines(p.After, machines)})
	case isNew:
		remark.AddToStack(p.Plan, remark.Remark{
			Code: remark.Machine, Severity: remark.Note,
			Text: stack + " will run on " + nameMachines(p.After, machines),
			Next: "'swarmctl up --node NODE' chooses the machine of a new project",
		})
	case isRequested && slices.ContainsFunc(machines, isElsewhere):
		remark.AddToStack(p.Plan, remark.Remark{
			Code: remark.Machine,
			Text: "--node does not move a deployed project, so " + stack + " stays on " + nameMachines(p.After, machines),
			Next: fmt.Sprintf("to move it, run 'swarmctl stack move %s --to %s'", escape.Argument(stack), pair.Ref(p.After.Nodes.All(), requested)),
		})
	}
}

// nameMachines names the machine with most of the services, and then the services that are on others.
func nameMachines(s *store.Snapshot, machines []*skep.ServiceMachine) string {
	byNode := map[string][]string{}
	for _, m := range machines {
		n, _ := s.Nodes.Get(m.NodeId)
		byNode[state.NodeName(n)] = append(byNode[state.NodeName(n)], m.Service)
	}
	nodes := slices.Sorted(maps.Keys(byNode))
	slices.SortStableFunc(nodes, func(a, b string) int { return len(byNode[b]) - len(byNode[a]) })
	var others []string
	for _, node := range nodes[1:] {
		services := byNode[node]
		names := strings.Join(services[:min(len(services), maxNamedServices)], ", ")
		if len(services) > maxNamedServices {
			names += fmt.Sprintf(" and %d more", len(services)-maxNamedServices)
		}
		others = append(others, names+" on "+node)
	}
	if len(others) == 0 {
		return nodes[0]
	}
	return nodes[0] + ", with " + strings.Join(others, " and ")
}
