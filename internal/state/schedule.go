package state

import (
	"cmp"
	"fmt"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/sys/cron"
)

// scheduledAttempts limits the restarts in a run of a scheduled job that sets no limit.
const scheduledAttempts = 3

// Scheduled reports whether spec is a job that runs on a schedule rather than when it is written.
func Scheduled(spec *api.ServiceSpec) bool {
	return spec.GetReplicatedJob() != nil && hasLabel(spec, ScheduleLabel)
}

// ScheduleText returns the expression and the time zone of a scheduled job as they were written.
func ScheduleText(spec *api.ServiceSpec) (expression, timezone string) {
	return serviceLabel(spec, ScheduleLabel), serviceLabel(spec, ScheduleTimezoneLabel)
}

// ParseSchedule returns the schedule of a scheduled job.
func ParseSchedule(spec *api.ServiceSpec) (*cron.Schedule, error) {
	expression, timezone := ScheduleText(spec)
	zone, err := cron.Zone(timezone)
	if err != nil {
		return nil, fmt.Errorf("label %s is %.80q: %w", ScheduleTimezoneLabel, timezone, err)
	}
	schedule, err := cron.Parse(expression, zone)
	if err != nil {
		return nil, fmt.Errorf(`label %s is %.80q: %w; write minute, hour, day, month and weekday, as in "30 2 * * *", `+
			"or @hourly, @daily, @weekly, @monthly or @yearly", ScheduleLabel, expression, err)
	}
	return schedule, nil
}

// CheckSchedule validates the schedule labels of any service.
func CheckSchedule(spec *api.ServiceSpec) error {
	if Scheduled(spec) {
		_, err := ParseSchedule(spec)
		return err
	}
	if hasLabel(spec, ScheduleLabel) {
		return fmt.Errorf("label %s applies only to a replicated job: set the mode to replicated-job", ScheduleLabel)
	}
	for _, key := range []string{ScheduleTimezoneLabel, ScheduleTimeoutLabel} {
		if hasLabel(spec, key) {
			return fmt.Errorf("label %s needs the label %s: add that, or remove it", key, ScheduleLabel)
		}
	}
	return nil
}

// ScheduleWarnings returns a warning if the schedule of a job is probably not what its author meant.
func ScheduleWarnings(spec *api.ServiceSpec, now time.Time) []string {
	schedule, err := ParseSchedule(spec)
	if err != nil {
		return nil
	}
	if doubt := schedule.Doubt(now); doubt != "" {
		return []string{fmt.Sprintf("label %s is %q: %s", ScheduleLabel, serviceLabel(spec, ScheduleLabel), doubt)}
	}
	return nil
}

// RunTimeout returns how long a run of a scheduled job may take, or 0 if there is no limit.
func RunTimeout(spec *api.ServiceSpec) time.Duration { return duration(spec, ScheduleTimeoutLabel) }

// RestartPolicy returns the restart policy in effect, which may be nil. That of a scheduled job has a
// limit and no window, because a run that never ends would block all later ones.
func RestartPolicy(spec *api.ServiceSpec) *api.RestartPolicy {
	policy := spec.GetTask().GetRestart()
	if !Scheduled(spec) {
		return policy
	}
	policy = cmp.Or(policy, &api.RestartPolicy{Condition: api.RestartPolicy_ON_FAILURE})
	return &api.RestartPolicy{
		Condition: policy.Condition, Delay: policy.Delay, MaxAttempts: cmp.Or(policy.MaxAttempts, scheduledAttempts),
	}
}

// JobScheduleID returns the ID of the resource that stores the schedule of a service.
func JobScheduleID(serviceID string) string { return JobScheduleKind + "." + serviceID }

// JobScheduleOf returns a copy of the record that r stores, or nil if r is nil or holds none.
func JobScheduleOf(r *api.Resource) *skep.JobSchedule {
	j, _ := payloadOf[*skep.JobSchedule](r, JobScheduleKind)
	return j
}

// JobScheduleResource returns the resource that stores j.
func JobScheduleResource(j *skep.JobSchedule) (*api.Resource, error) {
	id := JobScheduleID(j.GetServiceId())
	return resourceWith(JobScheduleKind, id, id, j)
}

// RunOf returns the run of a job iteration, or nil if j keeps none.
func RunOf(j *skep.JobSchedule, iteration *api.Version) *skep.JobRun {
	for _, run := range j.GetRuns() {
		if run.StartedAt != nil && run.Number == iteration.GetIndex() {
			return run
		}
	}
	return nil
}

// OfEarlierRun reports whether svc is a scheduled job that has started another run since that of t.
func OfEarlierRun(svc *api.Service, t *api.Task) bool {
	return Scheduled(svc.GetSpec()) && t.GetJobIteration().GetIndex() != svc.GetJobStatus().GetJobIteration().GetIndex()
}
