package restore

import (
	"context"
	"fmt"
	"slices"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/transfer"
	"skep/internal/project/hostsettings"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// placeTimeout is how long the task of a load may wait for the scheduler.
const placeTimeout = 2 * time.Minute

// fetch fills the stages of r. The files come first, because the task of a load may need them, such as its settings.
func (rs *Restorer) fetch(ctx context.Context, s *store.Snapshot, r *skep.VolumeRestore) error {
	files := slices.DeleteFunc(slices.Clone(r.Data), func(d *skep.NodeData) bool {
		return slices.ContainsFunc(r.Loads, func(l *skep.DumpLoad) bool { return slices.Contains(l.Volumes, d.Name) })
	})
	reply, err := rs.send(ctx, s, r, &skep.NodeBackupRequest{Action: skep.NodeBackupRequest_FETCH, Data: files})
	if err != nil {
		return err
	}
	if r.Undoes != "" && len(reply.StagedPaths) == 0 { // it has staged empty data
		return model.Errorf(model.Unimplemented, "swarmd on node %s is too old to undo a restore: upgrade it", r.To.Hostname)
	}
	for _, l := range r.Loads {
		if err := rs.load(ctx, r, l, reply.StagedPaths); err != nil {
			if r.OfRollback {
				return fmt.Errorf("the dump of service %s was not loaded: %w", l.Service, err)
			}
			advice := "correct that and restore again"
			if r.Stack != "" || len(r.Data) > len(l.Volumes) {
				advice += fmt.Sprintf(", or restore all else: run 'swarmctl service update %s --detach --label-rm %s', "+
					"and repeat the restore for the next steps", l.Service, state.BackupLoadLabel)
			}
			return fmt.Errorf("nothing was changed, because the dump of service %s was not loaded: %w; %s", l.Service, err, advice)
		}
	}
	return nil
}

// load fills the stages of one dump. Each attempt has a new task, and so new volumes. The command and the task come
// from one spec, so the author of the label could have deployed that task.
func (rs *Restorer) load(ctx context.Context, r *skep.VolumeRestore, l *skep.DumpLoad, staged map[string]string) error {
	svc, err := rs.loadingService(ctx, r, l)
	if err != nil {
		return err
	}
	s := rs.Store.Read()
	request := &skep.NodeBackupRequest{
		Action: skep.NodeBackupRequest_LOAD, Command: state.LoadCommand(svc.GetSpec().GetAnnotations().GetLabels()),
		Data: slices.DeleteFunc(slices.Clone(r.Data), func(d *skep.NodeData) bool { return !slices.Contains(l.Volumes, d.Name) }),
	}
	if request.Command == nil {
		return model.Errorf(model.Precondition, "the service or its label %s was removed", state.BackupLoadLabel)
	}
	job, targets, err := loadJob(s, svc, r, l, staged)
	if err != nil {
		return err
	}
	if _, err := rs.send(ctx, s, r, request); err != nil {
		return err
	}
	rs.report(r, "starting the temporary job "+job.Annotations.Name)
	task, err := rs.startJob(ctx, job)
	if err != nil {
		return err
	}
	rs.report(r, "loading the dump in the temporary job "+job.Annotations.Name)
	rs.Audit(ctx, "load command", "in a temporary task of service "+l.Service)
	request.TaskId, request.LoadTargets = task.Id, targets
	_, err = rs.send(ctx, s, r, request)
	return err
}

// loadingService returns the service whose spec loads a dump, or nil. It is the version that is going to run on the data.
func (rs *Restorer) loadingService(ctx context.Context, r *skep.VolumeRestore, l *skep.DumpLoad) (*api.Service, error) {
	if r.OfRollback {
		return rs.RevertedService(ctx, r.Stack, l.Service)
	}
	svc, _ := rs.Store.Read().Services.Named(l.Service)
	return svc, nil
}

func (rs *Restorer) report(r *skep.VolumeRestore, text string) {
	rs.tracker.Note(r.Id, r.Phase.String(), func(p *transfer.Progress) { p.Waiting = text })
}

// startJob replaces the job of an earlier attempt, and returns its task once that has a container.
func (rs *Restorer) startJob(ctx context.Context, spec *api.ServiceSpec) (*api.Task, error) {
	err := rs.Store.Update(ctx, func(tx *store.Tx) error {
		if earlier, exists := tx.Services.Named(spec.Annotations.Name); exists {
			return tx.Delete(earlier)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	created, err := rs.CreateService(hostsettings.Allow(ctx), &api.CreateServiceRequest{Spec: spec})
	if err != nil {
		return nil, err
	}
	for began := time.Now(); ; {
		var task *api.Task
		for task = range rs.Store.Read().TasksOf(created.Service.Id) {
			break // a one-off task is never replaced
		}
		switch reached := task.GetStatus().GetState(); {
		case slices.Contains([]api.TaskState{api.TaskState_RUNNING, api.TaskState_COMPLETE, api.TaskState_FAILED}, reached):
			return task, nil
		case model.Terminal(reached), reached < api.TaskState_ASSIGNED && time.Since(began) > placeTimeout:
			return nil, model.Errorf(model.Precondition, "the temporary task did not start: %s", model.TaskCause(task))
		}
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(200 * time.Millisecond):
		}
	}
}

// removeJobs removes the jobs of a restore that loads no more. The engine deletes their volumes.
func (p step) removeJobs(r *skep.VolumeRestore) {
	for _, l := range r.Loads {
		job, exists := p.Snapshot.Services.Named(jobName(r, l))
		if exists && r.Phase != skep.VolumeRestore_FETCHING {
			p.Out.Delete(job)
		}
	}
}
