package placement

import (
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// Swarm is the state from which machines are chosen.
type Swarm struct {
	s      *store.Snapshot
	claims *claims.Index
	// declared holds the services in the files of a deploy, by name.
	declared map[string]*skep.StackService
}

// New returns the swarm in a snapshot. index must belong to it.
func New(s *store.Snapshot, index *claims.Index) Swarm { return Swarm{s: s, claims: index} }

// During returns w as it will be once a deploy has written its services, which are given by name. A deploy writes them
// in the order of their dependencies, so the one that decides for the others may not exist yet.
func (w Swarm) During(declared map[string]*skep.StackService) Swarm {
	w.declared = declared
	return w
}

// IsSingle reports whether spec is that of a project's service with one replica, or of a project's job that runs one
// task at a time.
func IsSingle(spec *api.ServiceSpec) bool {
	if !state.IsProject(spec) {
		return false
	}
	if job := spec.GetReplicatedJob(); job != nil {
		return min(job.MaxConcurrent, job.TotalCompletions) <= 1
	}
	return spec.GetReplicated().GetReplicas() == 1
}

// Concerns is a cheap check that the table may decide for t.
func Concerns(t *api.Task) bool {
	labels := t.GetServiceAnnotations().GetLabels()
	return state.InProject(t) || labels[state.OneOffLabel] != ""
}

// Services returns the services of a stack by name, without one-off jobs. One that is only declared has no ID.
func (w Swarm) Services(stack string) []*api.Service {
	var services []*api.Service
	for svc := range w.s.Services.All() {
		if claims.StackOf(svc) == stack && w.declared[store.NameOf(svc)] == nil && !state.IsOneOff(svc.Spec) {
			services = append(services, svc)
		}
	}
	for name, declared := range w.declared {
		stored, _ := w.s.Services.Named(name)
		services = append(services, &api.Service{Id: stored.GetId(), Spec: declared.Spec})
	}
	slices.SortFunc(services, func(a, b *api.Service) int { return strings.Compare(store.NameOf(a), store.NameOf(b)) })
	return services
}

// originOf returns the service of which svc is a one-off copy, which may be nil, or else svc.
func (w Swarm) originOf(svc *api.Service) *api.Service {
	if !state.IsOneOff(svc.GetSpec()) {
		return svc
	}
	origin, _ := w.s.Services.Named(svc.Spec.Annotations.Labels[state.OneOffLabel])
	return origin
}

// heldData returns, by node ID, the claims for which the services of a stack would wait.
func (w Swarm) heldData(stack string) map[string][]*skep.VolumeClaim {
	held := map[string][]*skep.VolumeClaim{}
	for _, svc := range w.Services(stack) {
		if !claims.MayHaveLocalData(svc.Spec.GetTask()) || !claims.WaitsForData(w.s, svc) || !w.shouldRun(svc) {
			continue
		}
		for _, c := range w.claims.ClaimsOf(w.s, svc) {
			held[c.NodeID()] = append(held[c.NodeID()], c.Claim)
		}
	}
	return held
}

// shouldRun reports whether svc runs whenever its project does. A migration that has completed does not.
func (w Swarm) shouldRun(svc *api.Service) bool {
	if svc.Spec.GetReplicated().GetReplicas() == 0 {
		return false
	}
	tasks := slices.Collect(w.s.TasksOf(svc.Id))
	if len(tasks) == 0 || state.StackStopped(svc.Spec) {
		return true
	}
	last := slices.MaxFunc(tasks, model.ByCreation)
	hasCompleted := last.GetStatus().GetState() == api.TaskState_COMPLETE && model.EndedByItself(last)
	return !hasCompleted
}
