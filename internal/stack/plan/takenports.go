package plan

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/data/claims"
	"skep/internal/project/hostsettings"
	"skep/internal/service/fit"
	"skep/internal/stack/apply"
	"skep/internal/stack/lookup"
	"skep/internal/stack/remark"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// This file reports the new ports of a stack that something else on a node has. An engine does not fail a task for a
// taken port of the routing mesh, so the deploy would succeed.

// portClash is a new port of a service, and one program or container that already uses the port on a node.
type portClash struct {
	binding
	node   *api.Node
	holder *skep.PortHolder
}

// portCheck contains what the nodes have reported about the new ports of a deployment.
type portCheck struct {
	*Prediction
	// replies contains each node's answer to hostsettings.PortHolders, by node ID.
	replies       map[string]*skep.NodeHostReply
	ofOtherStacks map[portNumber][]serviceBinding
	// restricted means that the caller must not learn what else runs on the nodes.
	restricted bool
}

// checkTakenPorts refuses a project's service whose ports are taken wherever it can run, and warns of any other clash.
func (s *Planner) checkTakenPorts(ctx context.Context, r *apply.Request, p *Prediction) {
	if s.Ask == nil || p.After == nil {
		return
	}
	added := newBindings(p)
	if len(added) == 0 {
		return
	}
	check := portCheck{
		Prediction: p, restricted: rights.From(ctx).Restricted(), ofOtherStacks: bindingsOfOthers(p),
		replies: hostsettings.PortHolders(ctx, s.Ask, p.Before, numbersOf(added)),
	}
	changes := serviceChanges(p.Plan.Changes)
	for _, name := range slices.Sorted(maps.Keys(added)) {
		spec := p.services[name].Spec
		nodes := check.possibleNodes(spec)
		clashes := check.clashes(added[name], nodes)
		if len(clashes) == 0 {
			continue
		}
		text := check.describe(clashes)
		deploysProject := state.IsProject(spec) && !r.Options.Rollback
		if deploysProject && !isScaledToZero(spec) && blocksEveryNode(clashes, nodes) {
			text += "; " + check.remedy(spec, clashes, nodes[0])
			problem := &skep.StackProblem{Kind: store.KindService.String(), Name: name, Message: text, PortTaken: true}
			p.Plan.Problems = append(p.Plan.Problems, problem)
			continue
		}
		warning := remark.Remark{Code: remark.Port, Text: text, Next: generalPortRemedy}
		remark.Add(changes[name], warning)
		p.PortWarnings = append(p.PortWarnings, "service "+name+": "+warning.Sentence())
	}
}

const generalPortRemedy = "stop what has the port, or publish another one"

func numbersOf(bindings map[string][]binding) (numbers []uint32) {
	for _, ofService := range bindings {
		for _, b := range ofService {
			numbers = append(numbers, b.number)
		}
	}
	slices.Sort(numbers)
	return slices.Compact(numbers)
}

func isScaledToZero(spec *api.ServiceSpec) bool {
	return spec.GetReplicated() != nil && spec.GetReplicated().GetReplicas() == 0
}

// possibleNodes returns the nodes that can run a service. A single replica that waits for its data can run only on the
// node with that data.
func (c portCheck) possibleNodes(spec *api.ServiceSpec) []*api.Node {
	nodes := slices.DeleteFunc(lookup.EligibleNodes(c.After, spec.Task), func(n *api.Node) bool { return len(pair.Lacks(n, spec.Task)) > 0 })
	for n := range c.After.Nodes.All() {
		runsContainersItself := model.RunsSwarmd(n) && fit.Available(n) && model.Suits(n, spec.Task)
		if runsContainersItself && !slices.Contains(nodes, n) {
			nodes = append(nodes, n)
		}
	}
	waitsForData := state.LocalDataPolicyOf(spec.Annotations) == state.LocalDataHold && spec.GetReplicated().GetReplicas() == 1
	if !waitsForData {
		return nodes
	}
	for _, claim := range claims.List(c.Before) {
		isInUse := claim.Service == spec.Annotations.Name && lookup.MountsSource(lookup.MountsOf(spec.Task), claim.Volume)
		home := slices.IndexFunc(nodes, func(n *api.Node) bool { return n.GetId() == claim.NodeId })
		if isInUse && claims.StateOf(claim).Places() && home >= 0 {
			return nodes[home : home+1]
		}
	}
	return nodes
}

// clashes returns the conflicts of the bindings on the nodes that would open them. possible lists the nodes that can run
// the service.
func (c portCheck) clashes(bindings []binding, possible []*api.Node) (clashes []portClash) {
	nodeIDs := slices.Collect(maps.Keys(c.replies))
	for _, n := range possible { // the store knows the ports of other stacks also on a node that has not answered
		nodeIDs = append(nodeIDs, n.GetId())
	}
	slices.Sort(nodeIDs)
	for _, id := range slices.Compact(nodeIDs) {
		n, _ := c.Before.Nodes.Get(id)
		mayRunThere := slices.ContainsFunc(possible, func(o *api.Node) bool { return o.GetId() == id })
		for _, b := range bindings {
			for _, holder := range c.otherHolders(id, b) {
				if b.isTakenBy(holder) && (b.onMesh || mayRunThere) {
					clashes = append(clashes, portClash{b, n, holder})
				}
			}
		}
	}
	return clashes
}

// otherHolders returns the programs and containers on a node that may conflict with b. It leaves out the stack's own
// tasks, and the containers that Compose still runs for the project.
func (c portCheck) otherHolders(nodeID string, b binding) []*skep.PortHolder {
	holders := slices.DeleteFunc(slices.Clone(c.replies[nodeID].GetPortHolders()), func(h *skep.PortHolder) bool {
		return h.ComposeProject == c.Plan.Stack
	})
	for _, held := range c.ofOtherStacks[b.portNumber] {
		isRefusedBySwarm := held.inEndpoint && b.inEndpoint && (held.onMesh || b.onMesh)
		if !isRefusedBySwarm && held.isOpenOn(c.Before, nodeID) {
			holders = append(holders, held.heldBy("of service "+store.NameOf(held.service)))
		}
	}
	return holders
}

// isOpenOn reports whether a task has the port on a node. The mesh opens it everywhere while the service has any task.
func (b serviceBinding) isOpenOn(s *store.Snapshot, nodeID string) bool {
	for t := range s.TasksOf(b.service.GetId()) {
		reachesNode := b.onMesh || t.GetNodeId() == nodeID
		if reachesNode && model.Wanted(t.GetDesiredState()) && !model.Terminal(t.GetStatus().GetState()) {
			return true
		}
	}
	return false
}

// blocksEveryNode reports whether there are nodes, and each node has a clash. A holder that swarmd cannot identify does
// not count, because it may belong to the project.
func blocksEveryNode(clashes []portClash, nodes []*api.Node) bool {
	blocked := map[string]bool{}
	for _, clash := range clashes {
		if clash.holder.Container != "" || clash.holder.Program != "" {
			blocked[clash.node.GetId()] = true
		}
	}
	return len(nodes) > 0 && !slices.ContainsFunc(nodes, func(n *api.Node) bool { return !blocked[n.GetId()] })
}

// describe returns a clause for each of the first holders, such as "the program nginx has port 80/tcp on server1".
func (c portCheck) describe(clashes []portClash) string {
	const maxClauses = 3
	type place struct{ holder, node string }
	var places []place
	ports := map[place][]string{}
	for _, clash := range clashes {
		at := place{c.nameOf(clash.holder), state.NodeName(clash.node)}
		if ports[at] == nil {
			places = append(places, at)
		}
		if port := clash.portNumber.String(); !slices.Contains(ports[at], port) {
			ports[at] = append(ports[at], port)
		}
	}
	var clauses []string
	for _, at := range places[:min(len(places), maxClauses)] {
		clauses = append(clauses, at.holder+" already has "+namePorts(ports[at])+" on "+at.node)
	}
	if len(places) > maxClauses {
		clauses = append(clauses, "there are more such clashes")
	}
	return strings.Join(clauses, ", and ")
}

func (c portCheck) nameOf(h *skep.PortHolder) string {
	switch {
	case c.restricted:
		return "another program"
	case h.Container != "":
		return fmt.Sprintf("the container %.200s", h.Container)
	case h.Program != "":
		return fmt.Sprintf("the program %.80s", h.Program)
	}
	return "another program"
}

// remedy suggests an address of n on which the clashing ports are free, if the service and the caller can use one.
func (c portCheck) remedy(spec *api.ServiceSpec, clashes []portClash, n *api.Node) string {
	const maxEntries = 6
	var taken []binding
	for _, clash := range clashes {
		if clash.node.GetId() == n.GetId() && !slices.Contains(taken, clash.binding) {
			taken = append(taken, clash.binding)
		}
	}
	namesAddress := slices.ContainsFunc(taken, func(b binding) bool { return !b.onAllAddresses() })
	if c.restricted || namesAddress || spec.GetReplicated().GetReplicas() != 1 || len(taken) > maxEntries {
		return generalPortRemedy
	}
	address := c.freeAddress(taken, n)
	if address == "" {
		return generalPortRemedy
	}
	var entries []string
	for _, b := range taken {
		entries = append(entries, b.entryOn(address))
	}
	return "to use only the machine's own address, write " + strings.Join(entries, " and ") + " in ports instead; otherwise " + generalPortRemedy
}

// freeAddress returns an address of n on which the ports are free, or "". It prefers the one that the swarm uses.
func (c portCheck) freeAddress(ports []binding, n *api.Node) string {
	free := slices.DeleteFunc(slices.Clone(c.replies[n.GetId()].GetAddresses()), func(text string) bool {
		address, err := netip.ParseAddr(text)
		return err != nil || slices.ContainsFunc(ports, func(b binding) bool {
			b.address, b.inEndpoint = address, false
			return slices.ContainsFunc(c.otherHolders(n.GetId(), b), b.isTakenBy)
		})
	})
	if slices.Contains(free, n.GetStatus().GetAddr()) {
		return n.GetStatus().GetAddr()
	}
	return cmp.Or(free...)
}
