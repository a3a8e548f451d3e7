package healthreport

import (
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/health/problem"
	"skep/internal/health/status"
	"skep/internal/sites/site"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// stackScope is what a stack has and uses.
type stackScope struct {
	snapshot *store.Snapshot
	stack    string
	claims   []*skep.VolumeClaim
	// proxies holds the names of the services in front of the stack, and machines the IDs of those with its tasks,
	// its data or a task of such a proxy.
	proxies, machines map[string]bool
}

func newStackScope(s *store.Snapshot, stack string) *stackScope {
	scope := &stackScope{snapshot: s, stack: stack, proxies: map[string]bool{}, machines: map[string]bool{}}
	own := slices.DeleteFunc(slices.Collect(s.Services.All()), func(svc *api.Service) bool { return status.StackOf(svc) != stack })
	proxies := site.InFrontOf(s, own)
	for _, proxy := range proxies {
		scope.proxies[store.NameOf(proxy)] = true
	}
	for _, svc := range slices.Concat(own, proxies) {
		for t := range s.TasksOf(svc.GetId()) {
			if model.Wanted(t.GetDesiredState()) {
				scope.machines[scope.machineOf(t.GetNodeId())] = true
			}
		}
	}
	for _, c := range claims.List(s) {
		if claims.BelongsTo(s, c.Service, stack) && !claims.StateOf(c).Left() {
			scope.claims = append(scope.claims, c)
			scope.machines[scope.machineOf(c.NodeId)] = true
		}
	}
	return scope
}

func (scope *stackScope) machineOf(nodeID string) string {
	if n, exists := scope.snapshot.Nodes.Get(nodeID); exists {
		return pair.ID(n)
	}
	return nodeID
}

// relationOf says how a finding concerns the stack of the facts. The first row that matches decides.
func (h *check) relationOf(f finding) skep.Problem_Relation {
	scope := h.scope
	if scope == nil {
		return skep.Problem_UNSPECIFIED
	}
	about, services := f.about, scope.servicesOf(f.about)
	isOwn := func(service string) bool { return claims.BelongsTo(scope.snapshot, service, scope.stack) }
	isProxy := func(service string) bool { return scope.proxies[service] }
	switch {
	case about.stack == scope.stack, slices.ContainsFunc(services, isOwn), scope.sharesData(about):
		return skep.Problem_OWN
	case slices.ContainsFunc(services, isProxy):
		return skep.Problem_SHARED
	case about.stack != "", len(services) > 0, isAboutPeople(f.kind):
		return skep.Problem_UNRELATED
	case about.nodeID == "", scope.machines[scope.machineOf(about.nodeID)], h.endangersQuorum(f):
		return skep.Problem_SHARED
	}
	return skep.Problem_UNRELATED
}

// servicesOf returns the names of the services that a problem is about.
func (scope *stackScope) servicesOf(about subject) []string {
	if svc, exists := scope.snapshot.Services.Get(about.serviceID); exists {
		return []string{store.NameOf(svc)}
	}
	return about.services
}

// sharesData reports whether the stack also uses data that has a second writer, or a folder above or below it.
func (scope *stackScope) sharesData(about subject) bool {
	return slices.ContainsFunc(scope.claims, func(c *skep.VolumeClaim) bool {
		overlaps := claims.Within(c.Volume, about.data) || claims.Within(about.data, c.Volume)
		return overlaps && scope.machineOf(c.NodeId) == scope.machineOf(about.nodeID)
	})
}

// isAboutPeople reports whether a kind of problem is about users or their notifications, on which no task depends.
func isAboutPeople(kind problem.Kind) bool {
	return kind == problem.UserExpiring || kind == problem.UserCertificateExpiring || kind == problem.ReceiverFailing
}

// endangersQuorum reports whether a manager has failed. Every stack needs the managers, wherever its tasks run.
func (h *check) endangersQuorum(f finding) bool {
	isManager := slices.ContainsFunc(h.managers, func(m *manager) bool { return m.NodeId == f.about.nodeID })
	return isManager && (f.kind == problem.NodeDown || f.kind == problem.DiskFull)
}

// servicesWhere returns the names of the services that meet a condition. Only a relation to a stack needs them.
func (h *check) servicesWhere(condition func(*api.Service) bool) (names []string) {
	if h.scope == nil {
		return nil
	}
	for svc := range h.Snapshot.Services.All() {
		if condition(svc) {
			names = append(names, store.NameOf(svc))
		}
	}
	return names
}

// relatedFirst moves the findings that do not concern the stack of the facts to the end.
func (h *check) relatedFirst(findings []finding) []finding {
	var related, others []finding
	for _, f := range findings {
		if h.relationOf(f) == skep.Problem_UNRELATED {
			others = append(others, f)
		} else {
			related = append(related, f)
		}
	}
	return append(related, others...)
}
