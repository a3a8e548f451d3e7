package explain

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/health/problem"
	"skep/internal/health/status"
	"skep/internal/jobs/schedule"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/store"
	"skep/store/revision"
)

func nodeRefOf(s *store.Snapshot, t *api.Task) string {
	n, known := s.Nodes.Get(t.GetNodeId())
	if !known {
		return t.GetNodeId()
	}
	return pair.Ref(s.Nodes.All(), n)
}

// ScheduleAdvice returns the suggested action for a job that has failed or is overdue.
func ScheduleAdvice(svc *api.Service, j *skep.JobSchedule) string {
	if schedule.LastRun(j).GetResult() != skep.JobRun_RUNNING { // otherwise 'job run' would be refused
		return problem.RunFailed.Remedy(j.Name)
	}
	limit := fmt.Sprintf("'swarmctl service update %s --label-add %s=DURATION'", j.Name, state.ScheduleTimeoutLabel)
	if status.StackOf(svc) != "" { // the next deploy would remove a label that its files lack
		limit = fmt.Sprintf("'%s: DURATION' next to %s in the Compose file", state.ScheduleTimeoutLabel, state.ScheduleLabel)
	}
	return fmt.Sprintf("see 'swarmctl job history %[1]s'; end a run that is stuck with 'swarmctl job stop %[1]s', "+
		"and limit later ones with %[2]s", j.Name, limit)
}

// PausedUpdateAdvice returns the suggested action for a paused update.
func PausedUpdateAdvice(s *store.Snapshot, svc *api.Service) string {
	if hasNewSecret(s, svc) { // 'stack rollback' would keep it
		return fmt.Sprintf("fix the cause and deploy again, or go back to the previous secret with 'swarmctl service rollback %s'", store.NameOf(svc))
	}
	name, stack := store.NameOf(svc), status.StackOf(svc)
	revisions := revision.List(s, stack)
	succeeded := func(r *skep.StackRevision) bool { return r.Outcome == skep.StackRevision_SUCCEEDED }
	// An undone deployment may have left an empty stack, to which 'stack rollback' does not return.
	restorable := func(r *skep.StackRevision) bool { return succeeded(r) && (!r.Rollback || r.Restores > 0) }
	// Reverting one service of a deployment would leave the others at the new revision.
	switch deployment := revision.Newest(revisions); {
	case deployment.GetRollback() && deployment.Outcome == skep.StackRevision_FAILED:
		return failedRollbackAdvice(s, svc, deployment)
	case deployment != nil && !succeeded(deployment) && slices.ContainsFunc(revisions, restorable):
		return fmt.Sprintf("fix the cause and deploy the stack again, or go back with 'swarmctl stack rollback %s'", stack)
	case deployment != nil && !succeeded(deployment):
		return "fix the cause and deploy the stack again"
	case !rollbackChangesSpec(svc):
		return fmt.Sprintf("fix the cause, then continue with 'swarmctl service resume %s'", name)
	}
	return fmt.Sprintf("revert with 'swarmctl service rollback %s', or continue with 'swarmctl service resume %[1]s'", name)
}

// rollbackChangesSpec reports whether svc has a previous spec that differs by more than a restart.
func rollbackChangesSpec(svc *api.Service) bool {
	if svc.GetPreviousSpec().GetTask() == nil {
		return false
	}
	previous := proto.CloneOf(svc.GetPreviousSpec())
	previous.Task.ForceUpdate = svc.GetSpec().GetTask().GetForceUpdate()
	return !proto.Equal(previous, svc.GetSpec())
}
