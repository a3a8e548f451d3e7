package placesim

import (
	"slices"
	"strings"

	"skep/api"
	"skep/internal/data/claims"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// nodeOf returns the present node of a machine, which may have joined several times, or nil if it was removed.
func (w *world) nodeOf(machine string) (latest *api.Node) {
	for _, n := range w.nodes() {
		isLater := latest == nil || n.Meta.CreatedAt.AsTime().After(latest.Meta.CreatedAt.AsTime())
		if state.NodeName(n) == machine && isLater {
			latest = n
		}
	}
	return latest
}

func (w *world) machineOf(t *api.Task) string {
	n, _ := w.Store.Read().Nodes.Get(t.NodeId)
	return state.NodeName(n)
}

func isAbsent(n *api.Node) bool {
	return model.NodeLost(n) || n.GetSpec().GetAvailability() == api.NodeSpec_DRAIN
}

func hasRole(service, role string) bool { return strings.HasSuffix(service, "_"+role) }

// dataMachine returns the machine on which a project's database has its volume, or "".
func (w *world) dataMachine(stack string) string {
	if _, exists := w.Store.Read().Services.Named(stack + "_db"); !exists {
		return ""
	}
	for _, c := range claims.List(w.Store.Read()) {
		if c.Service == stack+"_db" && claims.StateOf(c).Places() {
			return c.Hostname
		}
	}
	return ""
}

// mustStay reports whether a service without data has to wait for its last machine.
func (w *world) mustStay(svc *api.Service) bool {
	name := store.NameOf(svc)
	last := w.lastMachine[name]
	if last == "" || w.nodeOf(last) == nil {
		return false
	}
	return hasRole(name, "host") || w.dataMachine(claims.StackOf(svc)) == last
}

// judgeAssignments checks the tasks that have just got their nodes.
func (w *world) judgeAssignments() {
	for _, t := range w.Tasks() {
		svc, exists := w.Store.Read().Services.Get(t.ServiceId)
		name := store.NameOf(svc)
		if t.NodeId == "" || w.judged[t.Id] || !exists || hasRole(name, "replicated") || hasRole(name, "db") {
			continue
		}
		w.judged[t.Id] = true
		switch last := w.lastMachine[name]; {
		case last == "":
			w.lastMachine[name] = w.machineOf(t)
		case last == w.machineOf(t):
		case !isAbsent(w.nodeOf(last)):
			w.Fatalf("task %s takes %s from %s, which could run it", t.Id, name, last)
		case w.mustStay(svc):
			w.Fatalf("task %s takes %s from %s, where it uses the host or its project has data", t.Id, name, last)
		}
	}
}

// running returns the tasks of a service that run and are meant to, on machines that stay in use, oldest first.
func (w *world) running(svc *api.Service) []*api.Task {
	return slices.DeleteFunc(w.Tasks(), func(t *api.Task) bool {
		n, _ := w.Store.Read().Nodes.Get(t.NodeId)
		return t.ServiceId != svc.Id || t.GetStatus().GetState() != api.TaskState_RUNNING || !model.Wanted(t.DesiredState) || isAbsent(n)
	})
}

func (w *world) noteRunning() {
	for _, svc := range w.services() {
		if tasks := w.running(svc); len(tasks) > 0 {
			w.lastMachine[store.NameOf(svc)] = w.machineOf(tasks[0])
		}
	}
}

func (w *world) usableNodes() []*api.Node { return slices.DeleteFunc(w.nodes(), isAbsent) }

// checkRunning checks that no service waits without a reason.
func (w *world) checkRunning() {
	if len(w.usableNodes()) == 0 {
		return
	}
	for _, svc := range w.services() {
		name := store.NameOf(svc)
		if state.StackStopped(svc.Spec) || uint64(len(w.running(svc))) == svc.Spec.GetReplicated().Replicas {
			continue
		}
		data := w.dataMachine(claims.StackOf(svc))
		switch {
		case hasRole(name, "db") && data != "" && isAbsent(w.nodeOf(data)):
		case !hasRole(name, "replicated") && w.mustStay(svc) && isAbsent(w.nodeOf(w.lastMachine[name])):
		default:
			w.Fatalf("service %s does not run, although nothing keeps it on a machine that is absent", name)
		}
	}
}

// checkNewProject checks a project that has just been created for the first time.
func (w *world) checkNewProject(stack string) {
	singles, replicas := map[string]bool{}, map[string]bool{}
	for _, svc := range w.services() {
		for _, t := range w.running(svc) {
			switch {
			case claims.StackOf(svc) != stack:
			case hasRole(store.NameOf(svc), "replicated"):
				replicas[t.NodeId] = true
			default:
				singles[t.NodeId] = true
			}
		}
	}
	if len(singles) > 1 {
		w.Fatalf("the new project %s runs on several machines", stack)
	}
	if len(w.usableNodes()) > 1 && len(replicas) != 2 {
		w.Fatalf("the replicas of the new project %s are not spread", stack)
	}
}
