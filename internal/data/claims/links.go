package claims

import (
	"slices"
	"strings"

	"skep/api"
	"skep/internal/service/fit"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// Under Compose, all containers that mount a volume see the same files. So a local volume that a service of a project
// writes links the project's services that mount it. Linked services form a group, which belongs on one node.

// StackOf returns the name of the stack of svc, or "".
func StackOf(svc *api.Service) string {
	return svc.GetSpec().GetAnnotations().GetLabels()[model.StackLabel]
}

// BelongsTo reports whether the named service is in a stack. A claim outlasts its service, of which only the name is
// then known.
func BelongsTo(s *store.Snapshot, service, stack string) bool {
	if svc, exists := s.Services.Named(service); exists {
		return StackOf(svc) == stack
	}
	return strings.HasPrefix(service, stack+"_")
}

// Project returns the services in the stack of svc.
func Project(s *store.Snapshot, svc *api.Service) []*api.Service {
	return slices.DeleteFunc(slices.Collect(s.Services.All()), func(o *api.Service) bool { return StackOf(o) != StackOf(svc) })
}

// Linkable reports whether svc is placed with its group. Only a service from a Compose project can be. A global service
// is not, nor is a service whose replicas need several nodes because of a host port, a spread preference or a limit per
// node.
func Linkable(svc *api.Service) bool {
	spec := svc.GetSpec()
	if !state.IsProject(spec) || model.IsGlobal(spec) {
		return false
	}
	replicas, placement := spec.GetReplicated().GetReplicas(), spec.GetTask().GetPlacement()
	if replicas <= 1 {
		return true
	}
	hasHostPort := len(fit.NeedsOf(spec.GetTask(), spec.GetEndpoint().GetPorts()).Ports) > 0
	return !hasHostPort && len(placement.GetPreferences()) == 0 && fit.BelowLimit(replicas-1, placement.GetMaxReplicas())
}

// sharedMounts returns the local volumes of svc that have the same name for every task.
func sharedMounts(svc *api.Service) []*api.Mount {
	return slices.DeleteFunc(slices.Clone(svc.GetSpec().GetTask().GetContainer().GetMounts()), func(m *api.Mount) bool {
		return !IsLocalVolume(m) || strings.Contains(m.Source, "{{")
	})
}

// Links returns the services of a project by the name of each volume that links them.
func Links(project []*api.Service) map[string][]*api.Service {
	users, links := map[string][]*api.Service{}, map[string][]*api.Service{}
	var written []string
	for _, svc := range project {
		for _, m := range sharedMounts(svc) {
			if !model.IsGlobal(svc.Spec) { // even if its replicas spread, the first one needs all its volumes on one node
				users[m.Source] = append(users[m.Source], svc)
			}
			if !m.Readonly {
				written = append(written, m.Source)
			}
		}
	}
	for _, volume := range written {
		links[volume] = users[volume]
	}
	return links
}

// Group returns svc and the services of its project that are linked to it, directly or through others. It is empty if
// no other service or replica shares a written volume with svc.
func Group(project []*api.Service, svc *api.Service) []*api.Service {
	if !Linkable(svc) {
		return nil
	}
	links := Links(project)
	linking := func(user *api.Service) (volumes []string) {
		for _, m := range sharedMounts(user) {
			if len(links[m.Source]) > 0 && !model.IsGlobal(user.Spec) {
				volumes = append(volumes, m.Source)
			}
		}
		return volumes
	}
	group := Sharing(project, linking, linking(svc)...)
	if len(group) == 1 && svc.GetSpec().GetReplicated().GetReplicas() <= 1 {
		return nil
	}
	return group
}

// joins reports whether t, one of several replicas, goes to the node on which its group has m. A replica that has
// claimed other data stays with that.
func (x *Index) joins(s *store.Snapshot, svc *api.Service, t *api.Task, m Mount) bool {
	if follows(svc, m) || !Linkable(svc) {
		return false
	}
	for _, other := range Mounts(svc, t) {
		if c := x.own(svc, t, other); c != nil && x.CopyOf(s, c).State.Places() {
			return false
		}
	}
	return len(Links(Project(s, svc))[m.Source]) > 0
}

// DataByNode counts, by node ID, the mounts for which the first replicas of some services would go to that node.
func (x *Index) DataByNode(s *store.Snapshot, services []*api.Service) map[string]int {
	count := map[string]int{}
	for _, svc := range services {
		first := &api.Task{ServiceId: svc.GetId(), Slot: 1, Spec: svc.GetSpec().GetTask()}
		for _, m := range x.Mounts(s, svc, first) {
			home, claimed := x.claimed(s, svc, first, m)
			if !claimed {
				for _, n := range x.copiesFor(s, svc, first, m) {
					count[n.GetId()]++
				}
				continue
			}
			count[home.NodeID()]++
			if fit.Available(home.Node) {
				continue
			}
			for t := range s.TasksOf(svc.GetId()) { // a task that fails over has its node before its claim follows
				if occupiesNode(t) && !stopping(t) {
					count[t.GetNodeId()]++
				}
			}
		}
	}
	return count
}
