package dashboard

import (
	"cmp"
	"regexp"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

func nodePath(id string) string { return "/nodes/" + id }

// nodeLink returns the name and page of a node's machine, or only the ID of a node that was removed.
func nodeLink(s *store.Snapshot, id string) link {
	n, ok := s.Nodes.Get(id)
	if !ok {
		return link{Text: id}
	}
	return link{nodeName(n), nodePath(pair.ID(n))}
}

// possibleNodeID matches a word, with the start of a constraint on a node's ID if that precedes it.
var possibleNodeID = regexp.MustCompile(`(?:node\.id *([=!]=) *)?([\w-]+)`)

// withHostnames replaces the IDs of nodes in a text with their names. A constraint on an ID becomes "node == NAME".
func withHostnames(s *store.Snapshot, text string) string {
	return possibleNodeID.ReplaceAllStringFunc(text, func(match string) string {
		parts := possibleNodeID.FindStringSubmatch(match)
		operator, id := parts[1], parts[2]
		n, isNode := s.Nodes.Get(id)
		switch {
		case !isNode:
			return match
		case operator != "":
			return "node " + operator + " " + nodeName(n)
		}
		return nodeName(n)
	})
}

type nodeBox struct {
	Name       link
	State      badge
	Role, Addr string
	Meters     []meter
	// Chips are the node's unfinished tasks. MoreTasks counts those that have no chip.
	Chips     []chip
	MoreTasks int
}

// chip stands for the tasks of one service that are in the same state.
type chip struct {
	Service link
	State   badge
	Count   int
}

func (s *Server) nodeBoxes(r request, machines []pair.Machine) []nodeBox {
	boxes, usage := make([]nodeBox, len(machines)), s.measureMachines(r, machines...)
	for i, m := range machines {
		boxes[i] = newNodeBox(r.snapshot, m, usage)
	}
	return boxes
}

func newNodeBox(s *store.Snapshot, m pair.Machine, usage machineUsage) nodeBox {
	n, reserved := m.View(), &api.Resources{}
	box := nodeBox{
		Name: link{nodeName(n), nodePath(n.GetId())}, State: nodeBadge(n), Role: words(n.GetRole()), Addr: clip(n.GetStatus().GetAddr(), maxNameLen),
	}
	type group struct {
		service string
		state   badge
	}
	index := map[group]int{}
	for _, half := range m.Nodes() {
		for t := range s.TasksOn(half.GetId()) {
			state := t.GetStatus().GetState()
			if model.Terminal(state) {
				continue
			}
			if model.HoldsResources(state) {
				own := t.GetSpec().GetResources().GetReservations()
				reserved.NanoCpus += own.GetNanoCpus()
				reserved.MemoryBytes += own.GetMemoryBytes()
			}
			key := group{t.GetServiceId(), taskBadge(t, half)}
			i, ok := index[key]
			if !ok {
				i, index[key] = len(box.Chips), len(box.Chips)
				box.Chips = append(box.Chips, chip{Service: serviceLink(t), State: key.state})
			}
			box.Chips[i].Count++
		}
	}
	slices.SortFunc(box.Chips, func(a, b chip) int {
		return cmp.Or(cmp.Compare(a.Service.Text, b.Service.Text), cmp.Compare(a.State.Text, b.State.Text))
	})
	shown, _ := head(box.Chips, chipsPerNode)
	for _, c := range box.Chips[len(shown):] {
		box.MoreTasks += c.Count
	}
	box.Chips = shown
	if box.State.Text == words(api.NodeSpec_DRAIN) && len(shown) > 0 {
		box.State.Text = "draining"
	}
	box.Meters = meters(n.GetDescription().GetResources(), reserved, usage.byNode[n.GetId()])
	return box
}

func nodeBadge(n *api.Node) badge {
	switch state, availability := n.GetStatus().GetState(), n.GetSpec().GetAvailability(); {
	case state == api.NodeStatus_DOWN:
		return badge{words(state), toneBad}
	case state != api.NodeStatus_READY:
		return badge{words(state), toneWarning}
	case availability != api.NodeSpec_ACTIVE:
		return badge{words(availability), toneBusy}
	default:
		return badge{words(state), toneGood}
	}
}

type nodeList struct {
	Nodes   []nodeBox
	Pager   pager
	Network *networkMatrix
}

func (s *Server) nodesPage(r request) page {
	machines, pager := paginate(r, s.summarize(r.snapshot).machines, nodesPerPage)
	return page{"nodes", nodeList{s.nodeBoxes(r, machines), pager, s.networkMatrix(r)}}
}

type nodeDetail struct {
	nodeBox
	ID, Availability, Platform, Engine, Message string
	Labels                                      labelList
	Tasks                                       taskTable
	// Unmeasured says why the meters show only reservations.
	Unmeasured string
	// Disks is empty unless the node is paired.
	Disks      []diskMeter
	Claims     []claimRow
	MoreClaims int
}

func (s *Server) nodePage(r request) page {
	stored, ok := r.snapshot.Nodes.Get(r.PathValue("id"))
	if !ok {
		return notFound("node")
	}
	m := pair.MachineOf(r.snapshot.Nodes.Get, stored)
	var tasks []*api.Task
	for _, half := range m.Nodes() {
		tasks = slices.AppendSeq(tasks, r.snapshot.TasksOn(half.GetId()))
	}
	slices.SortFunc(tasks, func(a, b *api.Task) int {
		if a.ServiceId == b.ServiceId {
			return bySlot(a, b)
		}
		return cmp.Or(cmp.Compare(a.GetServiceAnnotations().GetName(), b.GetServiceAnnotations().GetName()), cmp.Compare(a.ServiceId, b.ServiceId))
	})
	n, usage := m.View(), s.measureMachines(r, m)
	d := nodeDetail{
		nodeBox: newNodeBox(r.snapshot, m, usage), ID: n.GetId(), Availability: words(n.GetSpec().GetAvailability()),
		Engine:  clip(n.GetDescription().GetEngine().GetEngineVersion(), maxNameLen),
		Message: redactor{}.message(n.GetStatus().GetMessage()), Labels: redactor{}.labels(n.GetSpec().GetAnnotations().GetLabels()),
		Tasks: newTaskTable(r, tasks, newRedactors(r.snapshot)), Unmeasured: cmp.Or(usage.absence, usage.reasons[n.GetId()]),
	}
	d.Tasks.omitRepeatedCauses("")
	if p := n.GetDescription().GetPlatform(); p != nil {
		d.Platform = clip(p.GetOs()+"/"+model.Architecture(p.GetArchitecture()), maxNameLen)
	}
	if m.Paired() {
		d.Disks = s.disks(r, n.GetId())
	}
	d.Claims, d.MoreClaims = claimRows(r.snapshot, func(c *skep.VolumeClaim) bool { return c.NodeId == n.GetId() })
	return page{"node", d}
}
