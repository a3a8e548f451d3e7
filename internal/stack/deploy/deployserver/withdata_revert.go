package deployserver

import (
	"context"
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/backup/restore"
	"skep/internal/data/transfer"
	"skep/internal/stack/apply"
	"skep/internal/stack/backupchoice"
	"skep/internal/stack/history"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// This file gives a stopped stack the specs of a revision, and leaves nothing from which the newer version could start.

// revert writes the stack of a rollback with all of its services stopped, to the store or a fork of it. It can be repeated.
func (l *Leader) revert(ctx context.Context, b *skep.DataRollback, r *apply.Request, to *store.Store) error {
	var jobs []string
	if !r.Options.Unattended { // the next such update has no files from which to create them, and runs them with its new image
		jobs = backupchoice.JobsToRemove(to.Read(), b.Stack, b.Revision, b.Backup.Time.AsTime())
	}
	for _, name := range jobs {
		job, _ := to.Read().Services.Named(name)
		_, err := l.planner.Control(to).RemoveService(ctx, &api.RemoveServiceRequest{ServiceId: job.GetId()})
		if lookup.IgnoreNotFound(err) != nil {
			return lookup.ErrorOf(store.KindService, name, err)
		}
	}
	if r.Options.Unattended {
		if err := revertOneShots(ctx, b, r, to); err != nil {
			return err
		}
	}
	stopped, err := stoppedStack(to.Read(), b, r)
	if err != nil {
		return err
	}
	d := l.planner.NewDeployment(stopped, to)
	d.Screen = nil // skip the feature gate: the stack has passed it, and it may refuse while a manager is down
	for _, planned := range restore.GroupOf(to.Read(), b.RestoreIds) {
		d.Restored = append(d.Restored, transfer.RestoredNames(planned)...)
	}
	if _, err := d.Apply(ctx); err != nil {
		return err
	}
	for _, v := range lookup.ServicesOf(to.Read(), b.Stack) {
		if err := dropOtherSpecs(ctx, to, v.Id); err != nil {
			return lookup.ErrorOf(store.KindService, store.NameOf(v), err)
		}
	}
	return nil
}

// stoppedStack returns the request that prunes the stack and writes its services as stopped ones.
func stoppedStack(s *store.Snapshot, b *skep.DataRollback, r *apply.Request) (*apply.Request, error) {
	options := &skep.StackOptions{
		Name: b.Stack, Prune: r.Options.Prune, Rollback: true, PreserveScale: r.Options.PreserveScale, Unattended: r.Options.Unattended,
	}
	parts := slices.Clone(r.Parts)
	for i, part := range parts {
		if part.GetService() == nil || slices.Contains(b.Untouched, part.GetService().Spec.Annotations.Name) {
			continue
		}
		service := model.Shallow(part.GetService())
		service.Spec = state.WithStackStopped(service.Spec, true)
		parts[i] = &skep.StackPart{Part: &skep.StackPart_Service{Service: service}}
		v, exists := s.Services.Named(service.Spec.Annotations.Name)
		if exists && lookup.HasCompleted(s, v) && history.HasTasksOf(s, b.Stack, b.Revision, v) {
			continue // a stop and a start would run it again
		}
		options.Services = append(options.Services, service.Spec.Annotations.Name)
	}
	return apply.RequestOf(options, parts)
}

// dropOtherSpecs removes everything from which the orchestrator could start a service with another spec than its present spec.
//
// Any service, stopped or running, loses its PreviousSpec, to which a failure would roll back, and its UpdateStatus.
//
// A stopped service that is no job also loses its tasks, with their logs, if any task has another spec or has ended by
// itself. A slot gets the spec of its last task while a rolling update is paused or has yet to reach the slot, and crashes
// on the newer data would count against the next start.
func dropOtherSpecs(ctx context.Context, in *store.Store, serviceID string) error {
	err := in.Update(ctx, func(tx *store.Tx) error {
		v, exists := tx.Services.Get(serviceID)
		if !exists || v.PreviousSpec == nil && v.UpdateStatus == nil {
			return nil
		}
		v = model.Shallow(v)
		v.PreviousSpec = nil
		v.PreviousSpecVersion = nil
		v.UpdateStatus = nil
		return tx.Update(v)
	})
	v, _ := in.Read().Services.Get(serviceID)
	if err != nil || !state.StackStopped(v.GetSpec()) || model.Job(v.Spec) { // a job always gets its current spec
		return err
	}
	tasks := slices.SortedFunc(in.Read().TasksOf(serviceID), model.ByCreation)
	tasks = slices.DeleteFunc(tasks, func(t *api.Task) bool { return t.DesiredState == api.TaskState_REMOVE })
	misleads := func(t *api.Task) bool { return !model.SameTask(t.Spec, v.Spec.Task) || model.EndedByItself(t) }
	if !slices.ContainsFunc(tasks, misleads) {
		return nil // they stay, with their logs
	}
	newestIDs := newestBySlot(tasks)
	for batch := range slices.Chunk(tasks, sweepBatch) {
		err := in.Update(ctx, func(tx *store.Tx) error {
			for _, t := range batch {
				if err := retire(tx, v, t.Id, newestIDs[t.Slot] == t.Id); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// newestBySlot returns the ID of the newest task in each slot, if the slot numbers have a gap, and otherwise nil. For
// example, the replicas have slots 1 and 3. Without their tasks, the orchestrator would start slots 1 and 2, and the second
// replica would not get the data of slot 3.
func newestBySlot(tasks []*api.Task) map[uint64]string {
	newest := map[uint64]string{}
	var highest uint64
	for _, t := range tasks {
		newest[t.Slot] = t.Id
		highest = max(highest, t.Slot)
	}
	if highest <= uint64(len(newest)) {
		return nil
	}
	return newest
}

// retire marks a stopped task for removal. A task that has to keep its slot gets the spec of its service instead.
func retire(tx *store.Tx, v *api.Service, taskID string, keepsSlot bool) error {
	t, exists := tx.Tasks.Get(taskID)
	if !exists {
		return nil
	}
	t = model.Shallow(t)
	if keepsSlot && !model.Wanted(t.DesiredState) {
		t.Spec = v.Spec.Task
		t.SpecVersion = v.SpecVersion
	} else {
		t.DesiredState = api.TaskState_REMOVE
	}
	return tx.Update(t)
}

// revertOnFork returns the swarm as revert would leave it.
func (l *Leader) revertOnFork(ctx context.Context, b *skep.DataRollback, r *apply.Request) (*store.Snapshot, error) {
	fork := store.NewFork(l.planner.Store.Read(), store.Config{Now: l.planner.Now, HistoryEntries: 1})
	err := l.revert(ctx, b, r, fork)
	return fork.Read(), err
}

// RevertedService returns a service as the running rollback of its stack is going to write it. A restore loads
// a dump with it. It creates the configs that the service needs, which the stack may have dropped since.
func (l *Leader) RevertedService(ctx context.Context, stack, name string) (*api.Service, error) {
	s := l.planner.Store.Read()
	b := runningDataRollback(s, stack)
	if b == nil {
		return nil, model.Errorf(model.Precondition, "the rollback of stack %.80q has ended", stack)
	}
	r, err := readFiles(s, rollbackFilesKey(b))
	if err != nil {
		return nil, err
	}
	withoutPruning := l.planner.NewDeployment(r.With(&skep.StackOptions{Name: stack, Rollback: true}), l.planner.Store)
	if err := withoutPruning.Prepare(ctx, func(err error) error { return err }); err != nil {
		return nil, err
	}
	reverted, err := l.revertOnFork(ctx, b, r)
	if err != nil {
		return nil, err
	}
	v, exists := reverted.Services.Named(name)
	if !exists {
		return nil, model.Errorf(model.Precondition, "revision %d has no such service", b.Revision)
	}
	present, _ := s.Services.Named(name)
	spec := restore.WithLoadCommandOf(present.GetSpec(), v.Spec)
	if spec != v.Spec && !l.hasNoMoreRights(ctx, reverted, v.Spec, present.Spec) {
		return nil, model.Errorf(model.Precondition, "revision %d has no label %s, and may have more rights than the author of the present "+
			"one: roll back without --with-data, add the label, and repeat this command", b.Revision, state.BackupLoadLabel)
	}
	v = model.Shallow(v)
	v.Spec = spec
	return v, nil
}

// hasNoMoreRights reports whether the author of the present spec of a service could have deployed the earlier spec. That is
// true if any deploy user of the stack could deploy the earlier spec, or if the two task specs differ only in the image, the
// environment and the targets of the mounts, which a database's update may change.
func (l *Leader) hasNoMoreRights(ctx context.Context, s *store.Snapshot, earlier, present *api.ServiceSpec) bool {
	stack := earlier.Annotations.Labels[model.StackLabel]
	anyDeployer := &rights.Caller{Rights: &skep.Rights{Role: skep.Rights_DEPLOY, Stacks: []string{stack}}}
	if l.cfg.CheckService(rights.With(ctx, anyDeployer), s, earlier) == nil {
		return true
	}
	withoutVersion := func(spec *api.ServiceSpec) *api.TaskSpec {
		task := proto.CloneOf(spec.Task)
		if c := task.GetContainer(); c != nil {
			c.Image, c.Env = "", nil
			for _, m := range c.Mounts {
				m.Target = ""
			}
		}
		return task
	}
	return model.SameTask(withoutVersion(earlier), withoutVersion(present))
}
