package scheduleserver

import (
	"context"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/jobs/schedule"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// Server implements skep.SchedulesServer and skep.JobRunsServer.
type Server struct {
	skep.UnimplementedSchedulesServer
	skep.UnimplementedJobRunsServer
	Store *store.Store
	Now   func() time.Time
}

// ListSchedules returns all scheduled jobs.
func (s *Server) ListSchedules(context.Context, *skep.ListSchedulesRequest) (*skep.ListSchedulesResponse, error) {
	return &skep.ListSchedulesResponse{Schedules: schedule.List(s.Store.Read(), s.Now())}, nil
}

// RunJob starts a run outside the schedule.
func (s *Server) RunJob(ctx context.Context, r *skep.RunJobRequest) (*skep.RunJobResponse, error) {
	response := &skep.RunJobResponse{}
	return response, s.edit(ctx, r.GetServiceId(), func(j *job) error {
		if state.StackStopped(j.svc.Spec) {
			return model.Errorf(model.Precondition, "job %q is stopped with its stack: use 'swarmctl stack start' first", store.NameOf(j.svc))
		}
		if j.busy() {
			return model.Errorf(model.Precondition, "job %q is still running: wait for that run to end, "+
				"or use 'swarmctl job stop %[1]s'", store.NameOf(j.svc))
		}
		response.Number = j.start().Number
		return nil
	})
}

// StopRun ends a run in progress. It counts as failed, because its work was not done.
func (s *Server) StopRun(ctx context.Context, r *skep.StopRunRequest) (*skep.StopRunResponse, error) {
	response := &skep.StopRunResponse{}
	return response, s.edit(ctx, r.GetServiceId(), func(j *job) error {
		response.Run = state.RunOf(j.JobSchedule, &api.Version{Index: r.GetNumber()})
		if response.Run == nil {
			return model.Errorf(model.NotFound, "job %q has no run %d; see 'swarmctl job history %[1]s'",
				store.NameOf(j.svc), r.GetNumber())
		}
		if response.Run.Result == skep.JobRun_RUNNING {
			j.end(response.Run, skep.JobRun_FAILED, "it was stopped with 'swarmctl job stop'")
		}
		return nil
	})
}

// SuspendJob suspends or resumes a schedule. The times in between start no run.
func (s *Server) SuspendJob(ctx context.Context, r *skep.SuspendJobRequest) (*skep.SuspendJobResponse, error) {
	return &skep.SuspendJobResponse{}, s.edit(ctx, r.GetServiceId(), func(j *job) error {
		if r.GetResume() && schedule.ClockWentBack(j.JobSchedule, j.now) {
			j.HandledUntil = nil
		} else if j.Suspended != r.GetResume() {
			return nil
		}
		j.Suspended = !r.GetResume()
		j.continueFromNow()
		return nil
	})
}

func (s *Server) edit(ctx context.Context, serviceID string, change func(*job) error) error {
	return s.Store.Update(ctx, func(tx *store.Tx) error {
		svc, ok := tx.Services.Get(serviceID)
		if !ok {
			return model.Errorf(model.NotFound, "service %.80q not found", serviceID)
		}
		if !state.Scheduled(svc.Spec) {
			return model.Errorf(model.Precondition, "%q has no schedule: that takes a replicated job with the label %s",
				store.NameOf(svc), state.ScheduleLabel)
		}
		j := load(tx.Snapshot, svc, tx.Now())
		if err := change(j); err != nil {
			return err
		}
		record, service := j.changed()
		if !record {
			return nil
		}
		if err := collection.JobSchedules().Put(tx, j.JobSchedule); err != nil || !service {
			return err
		}
		return tx.Update(j.svc)
	})
}
