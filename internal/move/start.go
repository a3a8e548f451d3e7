package move

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/data/transfer"
	"skep/internal/project/placement"
	"skep/internal/service/describe"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// This file starts the services that a move has stopped, in the order of their depends_on.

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

// companions returns m, and the related moves that are running or that the same command has started.
func (v *survey) companions(m *skep.VolumeMove) []*skep.VolumeMove {
	isEarlier := func(o *skep.VolumeMove) bool { return ended(o) && !proto.Equal(o.StartedAt, m.StartedAt) }
	return v.related(m, slices.DeleteFunc(collection.VolumeMoves().All(v.s), isEarlier))
}

// stillHeld returns those of some services of m that wait for a moved service to run.
func (v *survey) stillHeld(m *skep.VolumeMove, services []string) (held []string) {
	var moved []string
	for _, o := range v.companions(m) {
		moved = append(moved, o.Services...)
	}
	isAwaited := func(name string) bool { return slices.Contains(moved, name) && isStarting(v.s, name) }
	for _, svc := range (group{services: services}).existing(v.s) {
		if slices.ContainsFunc(v.stacks.Of(svc).Needed(store.NameOf(svc)), isAwaited) {
			held = append(held, store.NameOf(svc))
		}
	}
	return held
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
func (p step) release(m *skep.VolumeMove, v *survey) {
	held := v.stillHeld(m, m.HeldServices)
	if len(held) == len(m.HeldServices) {
		if !p.hasWaitedEnough(v.companions(m)) {
			return
		}
		held = nil
	}
	m.HeldServices = held
	if !ended(m) {
		enter(m, skep.VolumeMove_STARTING, p.Now) // the released services get the whole time to start
	}
}

// hasWaitedEnough reports whether the services that some moves have stopped have all had their time to start.
func (p step) hasWaitedEnough(moves []*skep.VolumeMove) bool {
	for _, m := range moves {
		if keepsStopped(m) {
			return false
		}
		if m.Phase >= skep.VolumeMove_STARTING && !p.Expired(m.PhaseSince.AsTime(), dependencyPatience) {
			return false
		}
	}
	return true
}

// strayed reports a single service of m that has started on another node than the destination.
func strayed(s *store.Snapshot, m *skep.VolumeMove) transfer.Wait {
	for _, t := range carriedTasks(s, m) {
		if n, _ := s.Nodes.Get(t.NodeId); wanted(t) {
			text := fmt.Sprintf("%s is on node %s, because node %s could not run it", describe.TaskName(t), state.NodeName(n), m.To.Hostname)
			return transfer.Wait{Text: text, Failing: true}
		}
	}
	return transfer.Wait{}
}
