package filecopy

import (
	"cmp"
	"fmt"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/project/keptfiles"
	"skep/internal/service/describe"
	"skep/internal/state"
	"skep/internal/sys/escape"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// target is the container that a copy reaches.
type target struct {
	service *api.Service
	// task is the running task of the replica, or else the newest one that is known to have had its files.
	task *api.Task
	// candidates are the tasks whose containers may have the files now, newest first. The last one is task.
	candidates []*api.Task
	// keepsFiles reports whether a file outside the mounts can still be used, by task or by the replica's next task.
	keepsFiles bool
}

// findTarget returns the container of a replica.
func findTarget(s *store.Snapshot, svc *api.Service, instance string) (target, error) {
	tasks := tasksOf(s, svc, instance)
	if t := runningAmong(tasks); t != nil {
		return target{service: svc, task: t, candidates: []*api.Task{t}, keepsFiles: true}, nil
	}
	last := slices.IndexFunc(tasks, func(t *api.Task) bool { return t.GetStatus().GetContainer().GetContainerId() != "" })
	if last < 0 {
		return target{}, errNoContainer(svc)
	}
	found := target{service: svc, candidates: keptfiles.Holders(s, svc, tasks[last].GetSlot()), keepsFiles: true}
	if len(found.candidates) == 0 {
		found.candidates = []*api.Task{tasks[last]}
		found.keepsFiles = false
	}
	found.task = found.candidates[len(found.candidates)-1]
	if !hasCurrentSpec(svc, found.task, tasks) {
		return target{}, errNoContainer(svc)
	}
	return found, nil
}

// runningAmong returns the first task that has started and is meant to keep running, else one that is stopping, else nil.
func runningAmong(tasks []*api.Task) (stopping *api.Task) {
	for _, t := range tasks {
		if !hasStarted(t) {
			continue
		}
		if model.Wanted(t.GetDesiredState()) {
			return t
		}
		stopping = cmp.Or(stopping, t)
	}
	return stopping
}

// hasCurrentSpec reports whether t has the spec of its service, or that of a task of its replica that has not ended.
// The guard has checked the caller's rights to those specs only.
func hasCurrentSpec(svc *api.Service, t *api.Task, replica []*api.Task) bool {
	if model.SameGeneration(t.GetSpec(), svc.GetSpec().GetTask()) {
		return true
	}
	return slices.ContainsFunc(replica, func(other *api.Task) bool {
		return !model.Terminal(other.GetStatus().GetState()) && model.SameGeneration(t.GetSpec(), other.GetSpec())
	})
}

// checkHasCurrentData refuses the container of a replica that does not run, unless its node has the replica's current data.
func (c target) checkHasCurrentData(s *store.Snapshot) error {
	if hasStarted(c.task) {
		return nil
	}
	if c.wasMovedAway(s) {
		return errNoContainer(c.service)
	}
	index := claims.NewIndex(s)
	if reason := index.AwaitedRestore(s, c.task); reason != "" {
		return model.Errorf(model.Precondition, "%s: %s: see 'swarmctl status'", describe.TaskName(c.task), reason)
	}
	for _, home := range index.Homes(s, c.task) {
		if home.NodeID() != c.task.GetNodeId() || home.State.Contradicted() {
			return model.Errorf(model.Precondition, "%s has no container on a node with its current data: %s",
				describe.TaskName(c.task), howToStart(c.service))
		}
	}
	return nil
}

// wasMovedAway reports whether a move has taken the service from the container's node since the task was created. The next
// task then gets the files as the move has copied them.
func (c target) wasMovedAway(s *store.Snapshot) bool {
	createdAt := c.task.GetMeta().GetCreatedAt().AsTime()
	return slices.ContainsFunc(collection.VolumeMoves().All(s), func(m *skep.VolumeMove) bool {
		leftNode := m.GetMoved() && m.GetFrom().GetNodeId() == c.task.GetNodeId()
		return leftNode && slices.Contains(m.GetServices(), store.NameOf(c.service)) && createdAt.Before(m.GetMovedAt().AsTime())
	})
}

func errNoContainer(svc *api.Service) error {
	return model.Errorf(model.NotFound, "service %s has no container with its current files: %s", store.NameOf(svc), howToStart(svc))
}

func howToStart(svc *api.Service) string {
	name := escape.Argument(store.NameOf(svc))
	if state.StackStopped(svc.GetSpec()) {
		return fmt.Sprintf("start it with 'swarmctl -p %s start %s'", escape.Argument(claims.StackOf(svc)), name)
	}
	return fmt.Sprintf("start it first; 'swarmctl service explain %s' says why it does not run", name)
}
