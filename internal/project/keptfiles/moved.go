package keptfiles

import (
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// This file passes the files on to a task on another node, to which a move has copied them.

// Holders returns the tasks of a slot whose containers may have its current files, newest first. They are on one node.
func Holders(s *store.Snapshot, svc *api.Service, slot uint64) []*api.Task {
	spec := svc.GetSpec()
	if !state.IsProject(spec) || spec.GetReplicated() == nil {
		return nil
	}
	tasks := slices.SortedFunc(s.TasksInSlot(svc.GetId(), slot), model.ByCreation)
	next := &api.Task{Spec: spec.GetTask(), Endpoint: &api.Endpoint{Spec: spec.GetEndpoint()}}
	for _, t := range tasks {
		if model.Wanted(t.GetDesiredState()) { // it keeps its spec while an update is paused
			next = &api.Task{Spec: t.GetSpec(), Endpoint: t.GetEndpoint()}
		}
	}
	holders := sourcesAmong(s, tasks, next)
	if len(holders) == 0 {
		return nil
	}
	nodeID := holders[len(holders)-1].GetNodeId() // the later ones have not run, and can have got the files only there
	return slices.DeleteFunc(holders, func(t *api.Task) bool { return t.GetNodeId() != nodeID })
}

// Delivery says what has become of the files that a move has copied.
type Delivery int

const (
	// Settled means that a new task has the files, or that none is meant to get them.
	Settled Delivery = iota
	// Pending means that the next task gets them.
	Pending
	// Missed means that a task has started without them.
	Missed
)

// DeliveryOf judges an entry of a move whose claims have moved. With Missed, it also returns that task.
func DeliveryOf(s *store.Snapshot, files *skep.ContainerFiles) (Delivery, *api.Task) {
	source, exists := s.Tasks.Get(files.GetTaskId())
	if !exists || files.GetLeftBehind() != "" || !mayHaveContainer(source) {
		return Settled, nil
	}
	for _, t := range slices.SortedFunc(s.TasksInSlot(source.GetServiceId(), source.GetSlot()), model.ByCreation) {
		if model.ByCreation(t, source) <= 0 || !mayHaveContainer(t) || !isSettled(t) {
			continue
		}
		if state.KeptFilesOf(t).State == state.FilesReceived || !model.TasksOfSameGeneration(source, t) {
			return Settled, nil
		}
		return Missed, t
	}
	return Pending, nil
}

// movedFor returns the move that has files for heir on its node, and the task from which they come. Without one, the
// task is nil.
func movedFor(s *store.Snapshot, heir *api.Task) (moveID string, source *api.Task) {
	for _, m := range collection.VolumeMoves().All(s) {
		if !m.Moved || !m.Staged || m.GetTo().GetNodeId() != heir.GetNodeId() {
			continue
		}
		for _, files := range m.ContainerFiles {
			source, _ := s.Tasks.Get(files.TaskId)
			isOfSlot := source.GetServiceId() == heir.GetServiceId() && source.GetSlot() == heir.GetSlot()
			if !isOfSlot || !model.TasksOfSameGeneration(source, heir) {
				continue
			}
			if delivery, _ := DeliveryOf(s, files); delivery == Pending {
				return m.Id, source
			}
		}
	}
	return "", nil
}

// handOverFor returns where heir can get its files from, and the tasks among those sources. It returns nil if there is none.
func handOverFor(s *store.Snapshot, heir *api.Task) (*skep.FileHandOver, []*api.Task) {
	sources := Sources(s, heir)
	moveID, moved := movedFor(s, heir)
	if moved != nil { // a replica that returns to a node must not get the files that it had there
		sources = slices.DeleteFunc(sources, func(t *api.Task) bool { return model.ByCreation(t, moved) < 0 })
	} else if len(sources) == 0 {
		return nil, nil
	}
	return &skep.FileHandOver{TaskId: heir.GetId(), SourceTaskIds: idsOf(sources), MoveId: moveID, MovedTaskId: moved.GetId()}, sources
}
