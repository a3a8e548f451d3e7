package move

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/observe/describe"
	"skep/internal/placement"
	"skep/internal/state"
	"skep/internal/state/revision"
	"skep/internal/volumes/claims"
	"skep/internal/volumes/operation"
	"skep/model"
	"skep/store"
)

// This file starts the services that a move carries on its destination, in the order of their depends_on.

// dependencyPatience is how long no service may start, because each waits for another that does not run. All then start.
const dependencyPatience = time.Minute

// send makes the destination of m the machine of its single services, and reports whether it has written.
func (p step) send(m *skep.VolumeMove) bool {
	to, exists := p.Snapshot.Nodes.Get(m.To.NodeId)
	if !exists || !m.CarriesServices {
		return false
	}
	byStack := map[string][]string{}
	for _, svc := range (group{services: m.Services}).existing(p.Snapshot) {
		if placement.IsSingle(svc.Spec) {
			byStack[claims.StackOf(svc)] = append(byStack[claims.StackOf(svc)], store.NameOf(svc))
		}
	}
	return slices.ContainsFunc(slices.Sorted(maps.Keys(byStack)), func(stack string) bool {
		return placement.Send(p.Snapshot, p.Out, stack, byStack[stack], to)
	})
}

// stillHeld returns those of some services of m that wait for another one of m to run.
func stillHeld(s *store.Snapshot, m *skep.VolumeMove, services []string) (held []string) {
	if !m.CarriesServices {
		return nil
	}
	declared := map[string][]*skep.StackService{} // by stack
	for _, svc := range (group{services: services}).existing(s) {
		stack := claims.StackOf(svc)
		if _, read := declared[stack]; !read {
			declared[stack] = declaredServices(s, stack)
		}
		i := slices.IndexFunc(declared[stack], func(d *skep.StackService) bool { return d.Spec.GetAnnotations().GetName() == store.NameOf(svc) })
		awaited := func(d *skep.StackDependency) bool {
			return slices.Contains(m.Services, d.Service) && isStarting(s, d.Service)
		}
		if i >= 0 && slices.ContainsFunc(declared[stack][i].DependsOn, awaited) {
			held = append(held, store.NameOf(svc))
		}
	}
	return held
}

// declaredServices returns the services in the latest revision of a stack, if that was kept.
func declaredServices(s *store.Snapshot, stack string) []*skep.StackService {
	revisions := revision.List(s, stack)
	if len(revisions) == 0 {
		return nil
	}
	content, _ := revision.Content(s, stack, revisions[len(revisions)-1])
	return content.GetServices()
}

// isStarting reports whether a server has a task that is to run, and none that does. With a health check, a task runs
// once that has passed.
func isStarting(s *store.Snapshot, service string) bool {
	svc, exists := s.Services.Named(service)
	if !exists || model.Job(svc.Spec) || state.StackStopped(svc.Spec) {
		return false
	}
	starting := false
	for t := range s.TasksOf(svc.Id) {
		reached := t.GetStatus().GetState()
		if wanted(t) && reached == api.TaskState_RUNNING {
			return false
		}
		starting = starting || wanted(t) && reached < api.TaskState_RUNNING
	}
	return starting
}

// release lets the held services start whose dependencies run.
func (p step) release(m *skep.VolumeMove) {
	held := stillHeld(p.Snapshot, m, m.HeldServices)
	if len(held) == len(m.HeldServices) {
		if !p.Expired(m.PhaseSince.AsTime(), dependencyPatience) {
			return
		}
		held = nil
	}
	m.HeldServices = held
	enter(m, skep.VolumeMove_STARTING, p.Now) // the released services get the whole time to start
}

// strayed reports a single service of m that has started on another node than the destination.
func strayed(s *store.Snapshot, m *skep.VolumeMove) operation.Wait {
	for _, t := range carriedTasks(s, m) {
		if n, _ := s.Nodes.Get(t.NodeId); wanted(t) {
			text := fmt.Sprintf("%s is on node %s, because node %s could not run it", describe.TaskName(t), state.NodeName(n), m.To.Hostname)
			return operation.Wait{Text: text, Failing: true}
		}
	}
	return operation.Wait{}
}
