package placement

import (
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/service/fit"
	"skep/internal/service/pin"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
)

// DockerPatience is how long a task waits for a machine on which only Docker is down.
const DockerPatience = 2 * time.Minute

// Rule names a row of the table.
type Rule int

// The rules, in the order of the table.
const (
	// NotCovered leaves the task to its data, its pin or the scheduler's ranking.
	NotCovered Rule = iota
	// Stays sends the task to the machine of its service.
	Stays
	// AwaitsRoom waits until a task that is being replaced or stopped has left that machine.
	AwaitsRoom
	// AwaitsReconnection waits until that machine is ready or counts as down.
	AwaitsReconnection
	// AwaitsDocker waits for a limited time, because only the Docker Engine of that machine is down.
	AwaitsDocker
	// UsesHost accepts no other machine.
	UsesHost
	// NeedsProjectData waits for a machine that is down or takes no tasks, because the project's data is there.
	NeedsProjectData
	// JoinsProject sends the task to the other services of its project.
	JoinsProject
)

// facts is what the table knows about a task that needs a node.
type facts struct {
	// placedOtherwise is set for a task that is not single, or that has data, a pin, a preference or a strategy.
	placedOtherwise bool
	// hasMachine is set if the service has a machine that is in the swarm, and that meets its constraints and platforms.
	// The other fields describe that machine.
	hasMachine bool
	// fits means that it can start the task now, and refuses that it has rejected the service too often.
	fits, refuses bool
	// getsRoom means that it could start the task once an earlier one has stopped.
	getsRoom bool
	// reconnects means that it is neither ready nor down, as after an election.
	reconnects bool
	// lacksOnlyDocker means that its swarmd answers, and that its engine has not been down for long.
	lacksOnlyDocker bool
	// absent means that it is down, drained or paused.
	absent bool
	// usesHost means that the service has run there, and has a HostUse.
	usesHost bool
	// hasProjectData means that a service of the project waits for its data there.
	hasProjectData bool
	// released means that the owner lets the service go: it has the label skep.local-data=move, or the claims to its own
	// data have been released.
	released bool
}

// rule is the table. The first row that matches decides.
func (f facts) rule() Rule {
	switch {
	case f.placedOtherwise:
		return NotCovered
	case !f.hasMachine:
		return JoinsProject
	case f.fits && !f.refuses:
		return Stays
	case f.getsRoom && !f.refuses:
		return AwaitsRoom
	case f.reconnects:
		return AwaitsReconnection
	case f.lacksOnlyDocker:
		return AwaitsDocker
	case f.released:
		return JoinsProject
	case f.usesHost:
		return UsesHost
	case f.absent && f.hasProjectData:
		return NeedsProjectData
	}
	return JoinsProject
}

// Nodes says what only the scheduler knows about the nodes for one task.
type Nodes interface {
	// Fits reports whether n can start the task now.
	Fits(n *api.Node) bool
	// Refuses reports whether n has rejected the tasks of the service too often.
	Refuses(n *api.Node) bool
}

// Decision is the result of the table for one task.
type Decision struct {
	Rule Rule
	// Node is where the task goes, or what it waits for. It is nil if the scheduler's ranking is to decide.
	Node  *api.Node
	Waits bool
	// Until is when a limited wait ends.
	Until time.Time
	// Uses is set for UsesHost, and Data for NeedsProjectData.
	Uses []HostUse
	Data *skep.VolumeClaim
}

// Decide returns where the pending task t goes, or what it waits for.
func (w Swarm) Decide(t *api.Task, nodes Nodes, now time.Time) Decision {
	svc, _ := w.s.Services.Get(t.GetServiceId())
	svc = w.originOf(svc)
	f, d := w.factsOf(svc, t)
	if f.hasMachine {
		n := d.Node
		f.fits, f.refuses = nodes.Fits(n), nodes.Refuses(n)
		f.getsRoom = !f.fits && w.getsRoom(n, t)
		f.reconnects = reconnects(n)
		d.Until = w.endOfPatience(n, t)
		f.lacksOnlyDocker = d.Until.After(now)
		f.absent = model.NodeLost(n) || !isActive(n)
	}
	if f.absent {
		f.hasProjectData, d.Data = w.projectData(svc, d.Node)
	}
	d.Rule = f.rule()
	switch d.Rule {
	case NotCovered:
		return Decision{}
	case JoinsProject:
		return w.joinProject(svc, t, nodes)
	}
	d.Waits = !f.fits
	return d
}

// TieOf returns what the table would decide for svc if its machine were down or drained. Only the rules UsesHost and
// NeedsProjectData wait then. A service that has data or a pin of its own is NotCovered.
func (w Swarm) TieOf(svc *api.Service) Decision {
	f, d := w.factsOf(svc, claims.FirstTask(svc))
	if f.hasMachine {
		f.absent = true
		f.hasProjectData, d.Data = w.projectData(svc, d.Node)
	}
	d.Rule = f.rule()
	d.Waits = d.Rule == UsesHost || d.Rule == NeedsProjectData
	return d
}

// Keeps reports whether the table would keep the next task t of svc on n, provided that n has room for it.
func (w Swarm) Keeps(svc *api.Service, t *api.Task, n *api.Node) bool {
	f, d := w.factsOf(svc, t)
	return f.hasMachine && d.Node.GetId() == n.GetId()
}

// factsOf returns the facts that do not depend on the state of the machine, and the part of a decision that names it.
func (w Swarm) factsOf(svc *api.Service, t *api.Task) (facts, Decision) {
	if w.isPlacedOtherwise(svc, t) {
		return facts{placedOtherwise: true}, Decision{}
	}
	m := w.machineOf(svc, recordOf(w.s, claims.StackOf(svc)))
	if m.node == nil || !allows(t.GetSpec(), m.node) {
		return facts{}, Decision{}
	}
	d := Decision{Node: m.node}
	if !m.planned {
		d.Uses = w.HostUses(svc)
	}
	hasLabel := state.LocalDataPolicyOf(svc.Spec.Annotations) == state.LocalDataMove
	hasGivenUpData := m.released && claims.HasLocalData(svc) // with another claim, it would be placed otherwise
	released := hasLabel || hasGivenUpData
	return facts{hasMachine: true, usesHost: len(d.Uses) > 0, released: released}, d
}

func (w Swarm) isPlacedOtherwise(svc *api.Service, t *api.Task) bool {
	if !IsSingle(svc.GetSpec()) || hasOwnPlacement(svc, t.GetSpec()) {
		return true
	}
	return claims.MayHaveLocalData(t.GetSpec()) && len(w.claims.Homes(w.s, t)) > 0
}

// hasOwnPlacement reports whether a task of svc has a pin, or its owner has said how to rank the nodes.
func hasOwnPlacement(svc *api.Service, task *api.TaskSpec) bool {
	hasStrategy := svc.Spec.GetAnnotations().GetLabels()[state.StrategyLabel] != ""
	return pin.Node(task) != "" || len(task.GetPlacement().GetPreferences()) > 0 || hasStrategy
}

// allows reports whether n meets the constraints and the platforms of a task.
func allows(task *api.TaskSpec, n *api.Node) bool {
	placement := task.GetPlacement()
	return model.MeetsConstraints(n, placement) && model.RunsOn(n.GetDescription().GetPlatform(), placement.GetPlatforms())
}

func isActive(n *api.Node) bool { return n.GetSpec().GetAvailability() == api.NodeSpec_ACTIVE }

func reconnects(n *api.Node) bool { return isActive(n) && !model.NodeLost(n) && !fit.Available(n) }

func (w Swarm) getsRoom(n *api.Node, t *api.Task) bool {
	if !fit.Available(n) || !model.Suits(n, t.GetSpec()) {
		return false
	}
	room := claims.RoomFor(w.s, n, t)
	return room == claims.RoomAfterStops || room == claims.RoomAfterPredecessor
}

// endOfPatience returns until when t waits for the Docker Engine of n. It is zero unless only that is down.
func (w Swarm) endOfPatience(n *api.Node, t *api.Task) time.Time {
	if !isActive(n) || !pair.MachineOf(w.s.Nodes.Get, n).OnlyEngineDown() {
		return time.Time{}
	}
	// The node was last written when it went down, or later. The task's age keeps later writes from extending the wait.
	since := n.GetMeta().GetUpdatedAt().AsTime()
	if created := t.GetMeta().GetCreatedAt().AsTime(); created.Before(since) {
		since = created
	}
	return since.Add(DockerPatience)
}

// projectData returns a claim on n for which a service of the project of svc would wait.
func (w Swarm) projectData(svc *api.Service, n *api.Node) (found bool, _ *skep.VolumeClaim) {
	held := w.heldData(claims.StackOf(svc))[n.Id]
	if len(held) == 0 {
		return false, nil
	}
	return true, held[0]
}
