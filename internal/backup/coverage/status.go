package coverage

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/go-units"

	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/sys/cron"
	"skep/internal/sys/escape"
	"skep/store"
	"skep/store/collection"
)

// StateName stands for the swarm's state among the names of volumes and folders.
const StateName = "@swarm"

// Plan returns the plan of the backups, or nil if the swarm has no repository.
func Plan(s *store.Snapshot) *skep.BackupPlan {
	plan, _ := collection.BackupPlans().Get(s, state.BackupPlanKind)
	return plan
}

// Times returns the scheduled times of a plan.
func Times(schedule *skep.JobSchedule) (*cron.Schedule, error) {
	zone, err := cron.Zone(schedule.GetTimezone())
	if err != nil {
		return nil, fmt.Errorf("the time zone is %.80q: %w", schedule.GetTimezone(), err)
	}
	times, err := cron.Parse(schedule.GetExpression(), zone)
	if err != nil {
		return nil, fmt.Errorf(`the schedule is %.80q: %w; write minute, hour, day, month and weekday, as in "30 2 * * *"`,
			schedule.GetExpression(), err)
	}
	return times, nil
}

// What users are told about a swarm that is [Superseded].
const (
	SupersededReason = "another swarm with the same ID has taken the repository over"
	SupersededRemedy = "if this swarm was replaced or is a clone, shut it down; if it is the real one, stop the other and run 'swarmctl backup resume'"
)

// Superseded reports whether a swarm has suspended its backups because it has found a later manifest than its own.
func Superseded(plan *skep.BackupPlan) bool {
	return plan.GetSchedule().GetSuspended() && plan.GetWriter().GetSupersededBy() != nil
}

// StateID returns the identity of the swarm's state.
func StateID(s *store.Snapshot) string {
	for cluster := range s.Clusters.All() {
		return cluster.GetId()
	}
	return ""
}

// Status returns the status of every item and then that of the swarm's state, or nil without a repository.
func Status(s *store.Snapshot, now time.Time) []*skep.DataBackup {
	plan := Plan(s)
	if plan == nil {
		return nil
	}
	var all []*skep.DataBackup
	for _, i := range All(s) {
		b := Result(s, i.Id)
		b.Name, b.NodeId, b.Hostname, b.Services = i.Name, cmp.Or(i.Node.GetId(), i.NodeID), i.Hostname, i.Services
		b.Stacks = StacksOf(s, i.Id, i.Services)
		if i.CoveredBy != nil {
			b.CoveredBy = i.CoveredBy.Name
		}
		if b.Exempt = i.Exempt(); b.Exempt == "" {
			b.Obstacle, b.UndecidedBy = i.Obstacle, i.UndecidedBy()
		}
		if b.Exempt != "" || b.Obstacle != "" {
			b.Error = ""
		} else {
			b.Overdue, b.Warning = overdue(plan, LastSaved(s, i), firstUse(s, i), now), dropWarningOf(b, usersOf(s, i), now)
		}
		all = append(all, b)
	}
	for _, i := range Unsaved(s) {
		all = append(all, unsavedStatus(plan, i))
	}
	b := Result(s, StateID(s))
	b.Name, b.Overdue = StateName, overdue(plan, b, time.Time{}, now)
	all = append(all, b)
	for _, b := range all {
		b.Suspect = suspect(plan, b)
		if Superseded(plan) && b.Exempt == "" && b.Obstacle == "" {
			b.Error = SupersededReason
		}
	}
	return all
}

func unsavedStatus(plan *skep.BackupPlan, i *Item) *skep.DataBackup {
	b := &skep.DataBackup{
		Id: i.Id, Name: i.Name, NodeId: i.NodeID, Hostname: i.Hostname, Services: i.Services, Exempt: i.Exempt(), Obstacle: i.Obstacle,
		UndecidedBy: i.UndecidedBy(),
	}
	if i.CoveredBy != nil {
		b.CoveredBy = i.CoveredBy.Name
	}
	if runs := plan.Schedule.Runs; b.Obstacle != "" && len(plan.RunNames) == 0 { // every run of all data fails for it
		for _, run := range runs {
			b.Run = max(b.Run, run.Number)
		}
	}
	return b
}

// firstUse returns a time by which the item existed, and that stays the same until it is backed up.
func firstUse(s *store.Snapshot, i *Item) time.Time {
	var times []time.Time
	for _, c := range i.Claims {
		times = append(times, c.GetSince().AsTime())
	}
	if len(times) == 0 {
		svc, _ := s.Services.Named(i.Services[0])
		return svc.GetMeta().GetUpdatedAt().AsTime()
	}
	return slices.MinFunc(times, time.Time.Compare)
}

// overdue reports whether two periods, with two scheduled times, have passed without a good backup.
func overdue(plan *skep.BackupPlan, b *skep.DataBackup, created, now time.Time) bool {
	times, err := Times(plan.Schedule)
	if err != nil || plan.Schedule.Suspended {
		return false
	}
	if b.SavedAt != nil {
		created = b.SavedAt.AsTime()
	}
	since := slices.MaxFunc([]time.Time{created, plan.Since.AsTime()}, time.Time.Compare)
	first := times.Next(since)
	second := times.Next(first)
	return !first.IsZero() && !second.IsZero() && now.After(second) && now.Sub(since) > 2*second.Sub(first)
}

// Age returns the time since a backup, as in "5 hours".
func Age(b *skep.DataBackup, now time.Time) string {
	return strings.ToLower(units.HumanDuration(now.Sub(b.GetSavedAt().AsTime())))
}

// RestoreAdvice says how to restore the data of a claim and how old its backup is, or "" if it has none.
func RestoreAdvice(s *store.Snapshot, claim *skep.VolumeClaim, now time.Time) string {
	if Plan(s) == nil {
		return ""
	}
	for _, i := range Items(s) {
		if !i.Has(claim) {
			continue
		}
		if i.NeedsLoadCommand(s) {
			return fmt.Sprintf("its dump %s from %s ago was never loaded: %s, and then 'swarmctl volume restore %s'",
				i.Output.Name, Age(LastSaved(s, i), now), LoadAdvice(i.Output), escape.Argument(i.Name))
		}
		if b := LastSaved(s, i); b.SavedAt != nil {
			return fmt.Sprintf("to restore its backup from %s ago, run 'swarmctl volume restore %s'", Age(b, now), escape.Argument(i.Name))
		}
	}
	return ""
}

// MethodName returns a method as users see it.
func MethodName(method skep.BackupMethod) string {
	if method == skep.BackupMethod_BACKUP_METHOD_UNSPECIFIED {
		return ""
	}
	return strings.ToLower(strings.TrimPrefix(method.String(), "BACKUP_METHOD_"))
}
