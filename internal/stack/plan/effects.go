package plan

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/stack/dryrun"
	"skep/internal/stack/lookup"
	"skep/internal/stack/remark"
	"skep/internal/stack/specdiff"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// simulation describes what has happened in a dry run.
type simulation struct {
	*dryrun.Run
	claims  *claimChanges       // computed once the simulation has ended
	reports *claims.Index       // of before, computed when it is needed
	listed  []*skep.VolumeClaim // see claimsBefore
}

func newSimulation(from *store.Snapshot, now time.Time) *simulation {
	return &simulation{Run: dryrun.NewRun(from, now)}
}

// index returns the claims and reports from before the simulation.
func (s *simulation) index() *claims.Index {
	if s.reports == nil {
		s.reports = claims.NewIndex(s.Before)
	}
	return s.reports
}

// describe adds the effects on a service's tasks to its change. old is nil for a new service, and
// written for a removed one. onVolumes has the remarks about the volumes of written.
func (s *simulation) describe(c *skep.StackChange, old, written *api.Service, onVolumes []remark.Remark) {
	service, after := cmp.Or(written, old), s.Store.Read()
	if written != nil {
		c.Unplaced = s.unplacedTasks(service.Id)
		remark.AddWarnings(c, remark.SharedData, s.splitWarnings(service)...)
		remark.AddWarnings(c, remark.BrokenLink, s.networkWarnings(service)...)
		remark.Add(c, onVolumes...)
		if c.Action == skep.StackChange_NONE {
			lowerToNotes(c) // these applied before the deployment
		}
		s.addAddressWarnings(c, written) // another service may be the cause
	}
	if c.Action == skep.StackChange_NONE {
		return
	}
	filled := map[string]bool{} // slots with a new task
	for t := range after.TasksOf(service.Id) {
		old, _ := after.Tasks.Get(state.StagedFor(t))
		if _, existed := s.Before.Tasks.Get(t.Id); !existed && written != nil && (old == nil || !lookup.Live(old)) {
			filled[slotName(service, t)] = true
		}
	}
	started := maps.Clone(filled)
	var replaced []*api.Task
	for _, t := range slices.SortedFunc(s.Before.TasksOf(service.Id), bySlot) {
		now, _ := after.Tasks.Get(t.Id)
		if !lookup.Live(t) || model.Wanted(now.GetDesiredState()) || model.EndedByItself(now) {
			continue
		}
		task := &skep.PlannedTask{Id: t.Id, Name: slotName(service, t), NodeId: t.NodeId}
		if delete(started, task.Name); filled[task.Name] {
			c.Replaced, replaced = append(c.Replaced, task), append(replaced, t)
		} else {
			c.Stopped = append(c.Stopped, task)
		}
	}
	c.Started = uint32(len(started))
	remark.AddWarnings(c, remark.LocalData, s.dataWarnings(service)...)
	remark.AddWarnings(c, remark.UnnamedData, s.anonymousWarnings(old, written)...)
	s.notePlaceholder(c, old, written)
	remark.AddWarnings(c, remark.Pull, s.pullWarnings(service)...)
	remark.AddWarnings(c, remark.Port, s.portWarnings(old, written, replaced)...)
	remark.AddWarnings(c, remark.Port, s.hostPortWarnings(old, written, replaced)...)
	remark.AddWarnings(c, remark.Folder, unlistedFolderWarnings(old, written)...)
	remark.AddWarnings(c, remark.Database, databaseWarnings(old, written)...)
	remark.AddWarnings(c, remark.Route, bypassWarnings(s.Before, old, written)...)
	remark.AddWarnings(c, remark.ToolLabel, toolLabelWarnings(old, written)...)
	for _, f := range c.Fields {
		f.Restarts = s.restartsFor(specdiff.SectionOf(f.Path), old, written, replaced)
	}
	if now, _ := after.Services.Get(service.Id); written != nil && !s.Truncated && !awaitsTransfer(after, now) {
		if model.UpdatePaused(now) {
			remark.AddWarnings(c, remark.FailingUpdate, "the update would pause, "+failureCause(now.GetUpdateStatus()))
		} else if now.GetUpdateStatus().GetState() == api.UpdateStatus_ROLLBACK_COMPLETED {
			remark.AddWarnings(c, remark.FailingUpdate, "the update would be rolled back, "+failureCause(now.GetUpdateStatus()))
		}
	}
}

// awaitsTransfer reports whether a task of svc waits for a running restore or move. Those never end in a simulation, so it
// cannot tell how the update ends.
func awaitsTransfer(s *store.Snapshot, svc *api.Service) bool {
	for t := range s.TasksOf(svc.GetId()) {
		if t.NodeId == "" && claims.InTransfer(s, t) && claims.NewIndex(s).AwaitedChange(s, t) != "" {
			return true
		}
	}
	return false
}

func lowerToNotes(c *skep.StackChange) {
	remarks := remark.Of(c)
	for i := range remarks {
		remarks[i].Severity = remark.Note
	}
	remark.Set(c, remarks)
}

// failureCause returns why a simulated update failed, without the ID of a simulated task.
func failureCause(status *api.UpdateStatus) string {
	if problem, found := state.ProblemOfUpdate(status); found {
		return "because " + problem
	}
	return "because a new task would not start in time"
}

// pullWarnings warns if a live task of svc stops before the image of its replacement has been pulled.
func (s *simulation) pullWarnings(svc *api.Service) []string {
	for t := range s.Store.Read().TasksOf(svc.GetId()) {
		if old, existed := s.Before.Tasks.Get(t.Id); existed && lookup.Live(old) && state.StopOf(t).Manner == state.Unprepared {
			return []string{"the old task stops before the new image is pulled, because it holds an address or a cluster " +
				"volume that its replacement needs, or trades places with another service: the pull counts as downtime"}
		}
	}
	return nil
}

// overlapped reports whether the stopped task t kept running until its replacement ran.
func overlapped(t *api.Task) bool { return state.Outgoing(t) && !state.StopsFirst(t) }

// restartsFor counts the replaced tasks that would also be replaced if only one section of the spec, such as the
// placement, had changed.
func (s *simulation) restartsFor(changed specdiff.Section, old, written *api.Service, replaced []*api.Task) (n uint32) {
	if changed == specdiff.SectionTask || model.Job(written.GetSpec()) {
		return uint32(len(replaced))
	}
	for _, t := range replaced {
		spec := &api.ServiceSpec{Task: model.Shallow(t.GetSpec()), Endpoint: t.GetEndpoint().GetSpec()}
		switch changed {
		case specdiff.SectionPlacement:
			spec.Task.Placement = written.GetSpec().GetTask().GetPlacement()
		case specdiff.SectionEndpoint:
			spec.Endpoint = written.GetSpec().GetEndpoint()
		default:
			return 0
		}
		if node, _ := s.Before.Nodes.Get(t.NodeId); model.Outdated(&api.Service{Id: old.Id, Spec: spec}, t, node) {
			n++
		}
	}
	return n
}

// unplacedTasks groups the slots of a service that never got a node by reason.
func (s *simulation) unplacedTasks(serviceID string) []*skep.UnplacedTasks {
	counts := map[string]uint32{}
	for _, reason := range s.Unplaced(serviceID) {
		counts[reason]++
	}
	var groups []*skep.UnplacedTasks
	for _, reason := range slices.Sorted(maps.Keys(counts)) {
		groups = append(groups, &skep.UnplacedTasks{Count: counts[reason], Reason: reason})
	}
	return groups
}

func bySlot(a, b *api.Task) int {
	return cmp.Or(cmp.Compare(a.Slot, b.Slot), strings.Compare(a.NodeId, b.NodeId), model.ByCreation(a, b))
}

// slotName returns "web.2", or "web.NODE" for a global service.
func slotName(service *api.Service, t *api.Task) string {
	name := service.GetSpec().GetAnnotations().GetName()
	if model.IsGlobal(service.GetSpec()) {
		return name + "." + t.NodeId
	}
	return fmt.Sprintf("%s.%d", name, t.Slot)
}
