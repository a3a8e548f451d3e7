package keptfiles

import (
	"slices"
	"strings"

	"skep/api"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/internal/sys/version"
	"skep/model"
	"skep/store"
)

// firstRelease is the first whose swarmd hands files over.
const firstRelease version.Release = 13

// missingContainerError is part of the error of a task whose container an engine cannot find.
const missingContainerError = "No such container"

// Assign makes t wait for files if it has a predecessor. t is the caller's copy of a task that is getting its node.
func Assign(s *store.Snapshot, t *api.Task) {
	if !state.InProject(t) || t.GetJobIteration() != nil {
		return
	}
	if h, _ := handOverFor(s, t); h != nil {
		state.SetKeptFiles(t, state.KeptFiles{State: state.FilesAwaited})
	}
}

// Needed returns the tasks of a slot whose containers may have files for a task that waits, or for the next one.
// slot is sorted oldest first.
func Needed(s *store.Snapshot, svc *api.Service, slot []*api.Task) []*api.Task {
	spec := svc.GetSpec()
	if !model.IsProjectDaemon(spec) {
		return nil
	}
	next := &api.Task{Spec: spec.GetTask(), Endpoint: &api.Endpoint{Spec: spec.GetEndpoint()}}
	needed := sourcesAmong(s, slot, next)
	for i, t := range slot {
		unassigned := t.GetStatus().GetState() < api.TaskState_ASSIGNED && model.Wanted(t.GetDesiredState())
		if unassigned || state.AwaitsFiles(t) {
			needed = append(needed, sourcesAmong(s, slot[:i], t)...)
		}
	}
	return needed
}

// Sources returns the tasks whose containers may have the files for heir, newest first.
func Sources(s *store.Snapshot, heir *api.Task) []*api.Task {
	var earlier []*api.Task
	for t := range s.TasksInSlot(heir.GetServiceId(), heir.GetSlot()) {
		isOtherGlobalSlot := heir.GetSlot() == 0 && t.GetNodeId() != heir.GetNodeId()
		if !isOtherGlobalSlot && model.ByCreation(t, heir) < 0 {
			earlier = append(earlier, t)
		}
	}
	slices.SortFunc(earlier, model.ByCreation)
	return sourcesAmong(s, earlier, heir)
}

// sourcesAmong is [Sources] for the earlier tasks of the slot, oldest first. If heir has no node, any will do.
//
// The result ends with the newest task that is known to have had the files. Those before it have ended while they
// waited, and only swarmd can tell whether one of them had got the files by then.
func sourcesAmong(s *store.Snapshot, earlier []*api.Task, heir *api.Task) (sources []*api.Task) {
	displaced := map[string]bool{state.Replaces(heir): true}
	for _, t := range slices.Backward(earlier) {
		if !model.TasksOfSameGeneration(t, heir) {
			if occupiedSlot(t, displaced) {
				break // heir belongs to a rollback, which starts clean
			}
			continue
		}
		displaced[state.Replaces(t)] = true
		isElsewhere := heir.GetNodeId() != "" && t.GetNodeId() != heir.GetNodeId()
		if isElsewhere || !mayHaveContainer(t) || !handsOver(s, t.GetNodeId()) {
			continue
		}
		sources = append(sources, t)
		if isSettled(t) {
			break
		}
	}
	return sources
}

// occupiedSlot reports whether t has run in place of the tasks before it. The new task of a start-first update that was
// undone has not. displaced has the IDs of the tasks that later updates have replaced.
func occupiedSlot(t *api.Task, displaced map[string]bool) bool {
	if state.StagedFor(t) != "" && hasRun(t) {
		return true
	}
	return displaced[t.GetId()] || state.StopOf(t).Code == state.StopStackStopped
}

// mayHaveContainer reports whether the engine of t has or may have created its container, and is to keep it.
func mayHaveContainer(t *api.Task) bool {
	reached := t.GetStatus().GetState()
	if reached < api.TaskState_ASSIGNED || t.GetDesiredState() == api.TaskState_REMOVE {
		return false
	}
	if !model.Terminal(reached) || reached == api.TaskState_ORPHANED {
		return true
	}
	return t.GetStatus().GetContainer().GetContainerId() != "" || state.KeptFilesOf(t).State == state.FilesReceived
}

// isSettled reports whether no earlier task has files that a successor of t should get.
func isSettled(t *api.Task) bool {
	files := state.KeptFilesOf(t).State
	// swarmd also finds no need if the new container is missing. That task then fails without having run.
	lackedContainer := files == state.FilesNotNeeded && strings.Contains(t.GetStatus().GetErr(), missingContainerError)
	inDoubt := files == state.FilesAwaited || files == state.FilesLeftBehind || lackedContainer
	return !inDoubt || hasRun(t)
}

// hasRun reports whether the status of t shows that its container has started. That of a stopped task does not.
func hasRun(t *api.Task) bool {
	switch t.GetStatus().GetState() {
	case api.TaskState_RUNNING, api.TaskState_COMPLETE:
		return true
	case api.TaskState_FAILED:
		return t.GetStatus().GetContainer().GetExitCode() != 0
	default:
		return false
	}
}

// handsOver reports whether a node is an engine whose swarmd can hand files over.
func handsOver(s *store.Snapshot, nodeID string) bool {
	m := machineOf(s, nodeID)
	return m.Paired() && version.ReleaseOf(m.Swarmd.GetDescription().GetEngine().GetEngineVersion()) >= firstRelease
}

func machineOf(s *store.Snapshot, nodeID string) pair.Machine {
	n, _ := s.Nodes.Get(nodeID)
	return pair.MachineOf(s.Nodes.Get, n)
}

// takesTasks reports whether the engine of m is connected, and is not about to stop.
func takesTasks(m pair.Machine) bool {
	return m.Engine.GetStatus().GetState() == api.NodeStatus_READY && !m.EngineStopping()
}
