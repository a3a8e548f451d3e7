package deploy

import (
	"slices"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/workload/converge"
	"skep/model"
)

// The conditions of depends_on. Any other waits until the service has converged.
const (
	conditionStarted   = "service_started"
	conditionCompleted = "service_completed_successfully"
)

// service is one service of a run.
type service struct {
	*skep.DeployedService
	declared *skep.StackService
	// unwatched is set for the jobs and one-shot services of a rollback, which do not run.
	unwatched bool
	clients   []*client

	// predecessor is a removed service that still held one of its volumes or ports at lastAttempt, or Pulling.
	predecessor string
	lastAttempt time.Time

	// These are set once it is written and has been observed.
	waiter   *converge.Waiter
	status   *skep.ServiceConvergence
	progress converge.Progress
	// failing is set if its latest status is a failure.
	failing bool
	// awaitedClient is the status of a client that has yet to converge after s did, or nil.
	awaitedClient *skep.ServiceConvergence
	// tasks has the wait of each started task.
	tasks    []state.Wait
	handover Handover
	// startingSince is when a task was first seen starting. nameOverdue is set namePatience later.
	startingSince time.Time
	nameOverdue   bool
}

func (s *service) job() bool { return model.Job(s.declared.Spec) }

// stablePeriod returns how long the new tasks of s must stay up. Those of an existing service are also monitored by
// its update.
func (s *service) stablePeriod(options *skep.DeployOptions) time.Duration {
	stable := options.GetStable().AsDuration()
	if s.Action != skep.StackChange_CREATE || !options.GetMonitorNewServices() {
		return stable
	}
	return max(stable, model.UpdateRules(&api.Service{Spec: s.declared.Spec}).GetMonitor().AsDuration())
}

// watched reports whether the run follows the status of s.
func (s *service) watched() bool { return s.Id != "" && !s.Failed }

// done reports whether there is nothing more to write or to wait for.
func (s *service) done() bool { return s.Failed || s.settled() }

// settled reports whether s has converged with its clients and, if another service waits for that, completed.
func (s *service) settled() bool {
	if s.Failed || s.Id == "" {
		return !s.Failed && (s.Written || s.Spared)
	}
	converged := s.progress.Reached && s.awaitedClient == nil
	return converged && (!s.declared.AwaitedToComplete || s.meets(conditionCompleted))
}

func (s *service) meets(condition string) bool {
	if s.status == nil {
		return false
	}
	if s.waits(onlyForAnswer) && condition != conditionCompleted && condition != conditionStopped {
		return true // a good answer may need the dependent service, such as a migration
	}
	switch condition {
	case conditionCompleted:
		return s.progress.Reached && s.status.Completed >= s.status.Desired
	case conditionStarted:
		if s.lacksName() {
			return s.nameOverdue
		}
		started := s.status.UpToDate + s.status.Completed
		if converge.HasHealthCheck(s.declared.Spec) {
			started += s.status.Starting // such a task is not reported running until it is healthy
		}
		return started >= s.status.Desired || s.job() && started > 0
	default:
		return s.progress.Reached
	}
}

// stalled reports whether s cannot make progress until something changes in the swarm.
func (s *service) stalled() bool {
	freesResourcesSoon := (s.job() && s.status.GetRunning() > 0) || s.progress.Delayed
	return s.status.GetState() == skep.ServiceConvergence_STALLED && s.status.Starting == 0 && !freesResourcesSoon
}

// startsAfter reports whether the tasks of s wait for a dependency themselves, because they use its network. If the
// deploy waited too, an old version of s would follow the dependency's new task, only to be replaced.
func (s *service) startsAfter(d *skep.StackDependency) bool {
	return d.Condition != conditionStopped && d.Service == state.HostSettingsOf(s.declared.Spec.GetTask()).NetworkOf
}

// requires reports whether s cannot be written without the named service.
func (s *service) requires(name string) bool {
	return slices.ContainsFunc(s.declared.DependsOn, func(d *skep.StackDependency) bool { return d.Service == name && !d.Optional })
}

func (s *service) dependsOn(name string) bool {
	return slices.ContainsFunc(s.declared.DependsOn, func(d *skep.StackDependency) bool { return d.Service == name })
}
