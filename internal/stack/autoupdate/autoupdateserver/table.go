package autoupdateserver

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/backupserver"
	"skep/internal/backup/coverage"
	"skep/internal/health/healthreport"
	"skep/internal/health/problem"
	"skep/internal/health/status"
	"skep/internal/service/depends"
	"skep/internal/service/describe"
	"skep/internal/sites/site"
	"skep/internal/stack/autoupdate"
	"skep/internal/stack/history"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
	"skep/store/revision"
)

// maxLateness is how long after its time a turn may start an update. A machine that was off at night must not stop a
// site in the morning.
const maxLateness = 3 * time.Hour

// action is what a turn does with a tag.
type action int

const (
	// nothingToDeploy means that there is nothing to deploy.
	nothingToDeploy action = iota
	// skip postpones the update to the tag's next scheduled time. Two weeks of skipped updates cause a warning.
	skip
	// retry postpones the update like skip, but tries again the next night, even on a weekly schedule.
	retry
	// wait checks again every night until the image is old enough. It does not count as a skipped update.
	wait
	update
)

// turn is the facts about one tag at one of its scheduled times.
type turn struct {
	*tag
	snapshot *store.Snapshot
	record   *skep.AutoUpdates
	stored   *skep.FollowedTag
	// The scheduled time is due, and the time of the decision is decidedAt. In a forecast, both may be later than now.
	now, due, decidedAt time.Time
}

// row is one rule. It matches if it returns a reason.
type row struct {
	reason func(turn) string
	action action
}

// table returns the rows. The first one that matches decides, and without one the tag is updated.
func table() []row {
	return []row{
		{turn.lookupFailed, retry},
		{turn.upToDate, nothingToDeploy},
		{turn.rejected, nothingToDeploy},

		{turn.swarmRestored, skip},
		{turn.awaitsOwner, skip},
		{turn.busy, skip},
		{turn.nothingRunsImage, skip},
		{turn.stoppedWriter, skip},
		{turn.stoppedDependency, skip},
		{turn.unhealthy, skip},
		{turn.noBackup, skip},
		{turn.unpinned, skip},
		{turn.lacksJob, skip},

		{turn.tooYoung, wait},

		{turn.otherUpdateFailed, skip},
		{turn.tooLate, skip},
	}
}

func (t turn) decide() (_ action, reason string) {
	for _, r := range table() {
		if reason := r.reason(t); reason != "" {
			return r.action, reason
		}
	}
	return update, ""
}

func (t turn) lookupFailed() string { return t.stored.LookupError }

func (t turn) upToDate() string {
	if t.stored.NewDigest != "" {
		return ""
	}
	return "it has none so far"
}

func (t turn) rejected() string {
	r := autoupdate.Find(autoupdate.Rejected(t.snapshot, t.record.Stack), t.stored.NewDigest)
	if r == nil {
		return ""
	}
	return fmt.Sprintf("its image %s %s, and is not tried again", describe.ShortDigest(r.Digest), describe.Rejection(r))
}

// unpinned blocks an update of a service that is deployed without a digest, because an undo would pull the new image again.
func (t turn) unpinned() string {
	const reason = "its image is deployed without a digest, so no rollback could return to it: "
	bare := slices.DeleteFunc(slices.Clone(t.services), func(svc *api.Service) bool { return strings.Contains(imageOf(svc), "@") })
	if len(bare) == 0 {
		return ""
	}
	// Jobs get other advice: --force-recreate cannot pin a job, and a job must not get the new image without the tag's other
	// services.
	if slices.ContainsFunc(bare, func(svc *api.Service) bool { return model.Job(svc.GetSpec()) }) {
		return reason + "to deploy and pin the new one, run 'swarmctl up --pull always --no-deps " + t.keysOf(t.services) + "'"
	}
	return reason + "to pin it, run 'swarmctl up --force-recreate --no-deps " + t.keysOf(bare) + "'"
}

// keysOf returns the names that services have in the files, as the arguments of a command.
func (t turn) keysOf(services []*api.Service) string {
	var keys []string
	for _, svc := range services {
		keys = append(keys, strings.TrimPrefix(store.NameOf(svc), t.record.Stack+"_"))
	}
	return strings.Join(keys, " ")
}

// lacksJob blocks an update after a rollback has removed a job, because the new version would start without its migration.
// If the user has deployed since the rollback, the job may have left the Compose files, so it counts only while a service
// still awaits it.
func (t turn) lacksJob() string {
	endsWithRollback := revision.Newest(revision.List(t.snapshot, t.record.Stack)).GetRollback()
	order := depends.Of(t.snapshot, t.record.Stack)
	for _, job := range slices.Sorted(maps.Keys(history.ReadAllRevisions(t.snapshot, t.record.Stack).RemovedJobs())) {
		if endsWithRollback || order.AwaitsCompletionOf(job) {
			return "a rollback has removed the job " + job + ": to create it again, run 'swarmctl up'"
		}
	}
	return ""
}

// swarmRestored blocks all updates in a drill or a restored swarm. That includes stacks without data, because the original
// swarm may still be running them.
func (t turn) swarmRestored() string {
	switch {
	case coverage.IsDrill(t.snapshot):
		return "this swarm is a drill"
	case coverage.Plan(t.snapshot).GetSchedule().GetSuspended():
		return "the swarm was restored or replaced, and updates nothing until 'swarmctl backup resume'"
	}
	return ""
}

func (t turn) awaitsOwner() string {
	if !t.record.AwaitsOwner {
		return ""
	}
	return "the last update has failed, and no deploy has succeeded since"
}

func (t turn) busy() string {
	operation := lookup.BusyWith(t.snapshot, t.record.Stack)
	if operation == "" {
		return ""
	}
	return "the stack is busy with " + operation
}

// unhealthy leaves out scheduled and one-off jobs, on which the judgement of an update does not depend.
func (t turn) unhealthy() string {
	stored, findings := site.Stored(t.snapshot), map[string]*skep.ServiceFindings{}
	for _, svc := range lookup.ServicesOf(t.snapshot, t.record.Stack) {
		isSideJob := state.Scheduled(svc.GetSpec()) || state.IsOneOff(svc.GetSpec())
		if isSideJob {
			continue
		}
		if status.ScaledToZero(svc.GetSpec()) || isStopped(svc) {
			continue
		}
		if status.Service(t.now, t.snapshot, svc).State != skep.ServiceConvergence_CONVERGED {
			return fmt.Sprintf("service %s is not healthy: see 'swarmctl service explain %[1]s'", store.NameOf(svc))
		}
		if found := stored[svc.GetId()]; found != nil {
			findings[svc.GetId()] = found
		}
	}
	for _, p := range healthreport.SiteProblems(t.now, t.snapshot, findings, true) {
		if problem.AboutSite(p) && p.Severity >= skep.Problem_WARNING {
			return p.What
		}
	}
	return ""
}

func (t turn) noBackup() string {
	why := backupserver.WhyNoBackup(t.snapshot, t.record.Stack)
	if why == "" {
		return ""
	}
	return "an update needs a backup of the stack's data, but " + why
}

func (t turn) ofAgeAt() time.Time { return t.stored.FirstSeenAt.AsTime().Add(t.minAge) }

func (t turn) tooYoung() string {
	if !t.decidedAt.Before(t.ofAgeAt()) {
		return ""
	}
	return fmt.Sprintf("its image %s waits for min_age until %s", describe.ShortDigest(t.stored.NewDigest), t.format(t.ofAgeAt()))
}

// otherUpdateFailed blocks an update if the update of another tag has failed in the same night, after it stopped a service or began
// its deploy.
func (t turn) otherUpdateFailed() string {
	for _, u := range collection.UnattendedUpdates().All(t.snapshot) {
		isOfNight := t.due.Sub(u.PhaseSince.AsTime()) <= maxLateness
		if isOfNight && !t.isIn(u) && hasFailed(u) && hasTouchedStack(u) {
			return "another update has failed in the same night"
		}
	}
	return ""
}

func (t turn) tooLate() string {
	if t.decidedAt.Sub(t.due) <= maxLateness {
		return ""
	}
	return "at its time, the swarm had no leader, or other updates took too long"
}
