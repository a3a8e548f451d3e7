package readiness

import (
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/service/converge"
	"skep/internal/sites/site"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// candidate is a task with what the store says about it. Its methods supply the facts for the rules.
type candidate struct {
	s       *store.Snapshot
	task    *api.Task
	service *api.Service
	// server is set if isServer: the service is of a project, and has a port or a route that is checked.
	server   site.Service
	isServer bool
}

func candidateOf(s *store.Snapshot, t *api.Task) candidate {
	c := candidate{s: s, task: t}
	c.service, _ = s.Services.Get(t.GetServiceId())
	if state.IsProject(c.service.GetSpec()) {
		c.server, c.isServer = site.ServiceOf(s, c.service)
	}
	return c
}

func stackOf(a *api.Annotations) string { return a.GetLabels()[model.StackLabel] }

func (c candidate) stack() string { return stackOf(c.task.GetServiceAnnotations()) }

func (c candidate) hasCheck() bool {
	return converge.HasHealthCheck(&api.ServiceSpec{Task: c.task.GetSpec()})
}

// ports names the routed or published ports, or is "".
func (c candidate) ports() string {
	if !c.isServer || c.ownsNetwork() {
		return ""
	}
	return c.server.ServingPorts(c.task)
}

// ownsNetwork reports whether other services use the task's network. They may be the ones that serve its ports.
func (c candidate) ownsNetwork() bool { return state.HostSettingsOf(c.task.GetSpec()).SharesNetwork }

func (c candidate) anySibling(is func(*api.Task) bool) bool {
	return slices.ContainsFunc(slices.Collect(c.s.TasksOf(c.task.GetServiceId())), is)
}

// inheritsListening is false for the many files that publish a port that their program never opens.
func (c candidate) inheritsListening() bool {
	return c.isServer && (c.anySibling(state.Listens) || state.Listens(c.predecessor()))
}

// listenedBeforeDeploy is false once one replica has shown that the new version does not listen.
func (c candidate) listenedBeforeDeploy() bool {
	if model.Job(c.service.GetSpec()) || state.SiteCheckOff(c.service.GetSpec()) || c.ownsNetwork() {
		return false
	}
	doesNotListen := func(t *api.Task) bool {
		return isReady(t) && state.WaitOf(t).Late && model.SameTask(t.GetSpec(), c.task.GetSpec())
	}
	return slices.Contains(c.deploy().GetListening(), c.task.GetServiceAnnotations().GetName()) && !c.anySibling(doesNotListen)
}

// runningInSlot returns another task that runs in the same slot, or nil.
func (c candidate) runningInSlot() *api.Task {
	for t := range c.s.TasksOf(c.task.GetServiceId()) {
		sameSlot := t.GetSlot() == c.task.GetSlot() && (t.GetSlot() > 0 || t.GetNodeId() == c.task.GetNodeId())
		if sameSlot && t.GetId() != c.task.GetId() && isReady(t) {
			return t
		}
	}
	return nil
}

// predecessor returns the running task whose visitors the candidate is to get, or nil. That is the old task of a
// start-first update or, after a rename, a task of an older service with the same site.
func (c candidate) predecessor() *api.Task {
	if old := c.runningInSlot(); old != nil && !model.SameTask(old.GetSpec(), c.task.GetSpec()) {
		return old
	}
	if len(c.server.Sites) == 0 || len(c.server.Tasks) > 0 {
		return nil
	}
	for other := range c.s.Services.All() {
		older := other.GetMeta().GetCreatedAt().AsTime().Before(c.service.GetMeta().GetCreatedAt().AsTime())
		if !older || stackOf(other.GetSpec().GetAnnotations()) != c.stack() || !site.ShareSite(other.GetSpec(), c.service.GetSpec()) {
			continue
		}
		former, checked := site.ServiceOf(c.s, other)
		if len(former.Tasks) > 0 {
			return former.Tasks[0]
		}
		for t := range c.s.TasksOf(other.GetId()) {
			if checked && isReady(t) { // its node is silent
				return t
			}
		}
	}
	return nil
}

// hasRequest reports whether the candidate can be asked for a site. A proxy outside the swarm may not wait for the answer.
func (c candidate) hasRequest() bool {
	if len(c.server.Sites) == 0 || len(c.server.Proxies(c.s, site.Proxies(c.s))) == 0 {
		return false
	}
	return len(c.server.DirectRequests(c.s, c.task, c.server.Sites)) > 0
}

// lastDeploy returns the newest deploy that lists the service, or nil.
func (c candidate) lastDeploy() (last *skep.StackDeploy) {
	for _, d := range collection.Deploys().All(c.s) {
		if d.Stack == c.stack() && c.partOf(d) != nil && d.StartedAt.AsTime().After(last.GetStartedAt().AsTime()) {
			last = d
		}
	}
	return last
}

// partOf returns the service's part of a deploy, or nil. d may be nil.
func (c candidate) partOf(d *skep.StackDeploy) *skep.DeployedService {
	for _, s := range d.GetServices() {
		if s.Name == c.task.GetServiceAnnotations().GetName() {
			return s
		}
	}
	return nil
}

// deploy returns the running deploy of the service, or nil.
func (c candidate) deploy() *skep.StackDeploy {
	if d := c.lastDeploy(); d.GetPhase() != skep.StackDeploy_ENDED {
		return d
	}
	return nil
}

// pendingChange returns another service that the deploy changes, and that is neither ready nor waits only for its own
// answer. It returns "" if there is none.
func (c candidate) pendingChange() string {
	for _, other := range c.deploy().GetServices() {
		if !other.Changed || other.Failed || other.Spared || other.Name == store.NameOf(c.service) {
			continue
		}
		if svc, _ := c.s.Services.Get(other.Id); !other.Written || hasStartingTask(c.s, svc) {
			return other.Name
		}
	}
	return ""
}

func hasStartingTask(s *store.Snapshot, svc *api.Service) bool {
	if svc == nil || state.Scheduled(svc.GetSpec()) {
		return false
	}
	starting := model.Updating(svc)
	for t := range s.TasksOf(svc.GetId()) {
		switch {
		case !model.Wanted(t.GetDesiredState()), model.Terminal(t.GetStatus().GetState()):
		case state.WaitOf(t).For == state.ForAnswer:
			return false
		case !isReady(t), model.Job(svc.GetSpec()):
			starting = true
		}
	}
	return starting
}

// isReady reports whether t is wanted, and has finished its start.
func isReady(t *api.Task) bool {
	return t.GetStatus().GetState() == api.TaskState_RUNNING && model.Wanted(t.GetDesiredState())
}

// started reports whether t is wanted, and is starting or running.
func started(t *api.Task) bool {
	return isReady(t) || t.GetStatus().GetState() == api.TaskState_STARTING && model.Wanted(t.GetDesiredState())
}

func machineOf(s *store.Snapshot, t *api.Task) pair.Machine {
	node, _ := s.Nodes.Get(t.GetNodeId())
	return pair.MachineOf(s.Nodes.Get, node)
}

func listsSockets(m pair.Machine) bool { return m.Paired() && !model.NodeLost(m.Swarmd) }
