package deploy

import (
	"fmt"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
)

// sparing.go chooses the services that an undo spares. The undo reverts one after all in three cases:
//
//   - It was on probation or starting, and has failed since.
//   - A site that worked still fails. That is the last resort; see lastresort.go.
//   - One of its guests still fails; see guests_undo.go.
//
// None of them applies once a third-party image has written to data that the deploy has not saved; see unsaved.go.

// Spared returns the services that the undo d leaves alone.
func Spared(d *skep.StackDeploy) (names []string) {
	for _, s := range d.Services {
		if s.Spared {
			names = append(names, s.Name)
		}
	}
	return names
}

func (s *service) spared() bool { return s.state() == stateSpared }

func (s *service) sparedFor(reason skep.DeployedService_SpareReason) bool {
	return s.spared() && s.SpareReason == reason
}

func (s *service) onProbation() bool { return s.sparedFor(skep.DeployedService_PROBATION) }

// stillStarts reports whether s is spared while it may be converting its data, and its start goes on.
func (s *service) stillStarts() bool {
	mayConvert := s.sparedFor(skep.DeployedService_STARTING) || s.sparedFor(skep.DeployedService_UNSAVED_DATA)
	return mayConvert && s.sparedStatus.GetStarting() > 0 && !s.failsWhileSpared()
}

// failsWhileSpared does not count earlier crashes against a task that may be the first to work.
func (s *service) failsWhileSpared() bool {
	if s.sparedStatus.GetState() != skep.ServiceConvergence_FAILED {
		return false
	}
	isLate := func(w state.Wait) bool { return w.Late }
	return s.sparedStatus.Update.GetState() == api.UpdateStatus_PAUSED || len(s.waits) == 0 || s.anyTask(isLate)
}

// sparedWith returns the spared services that stay or return together with s, including s.
func (r *Run) sparedWith(s *service) []*service {
	return r.where(func(other *service) bool {
		sameGroup := other == s || s.SpareGroup != "" && other.SpareGroup == s.SpareGroup
		return sameGroup && other.spared()
	})
}

func (r *Run) anyInGroup(s *service, is func(*service) bool) bool {
	return slices.ContainsFunc(r.sparedWith(s), is)
}

// groupStillStarts reports whether reverting the group of s could interrupt a conversion.
func (r *Run) groupStillStarts(s *service) bool { return r.anyInGroup(s, (*service).stillStarts) }

// spareLatecomers spares the groups whose new image has reached their data since the undo began. The updates of the
// deploy go on while the undo waits for a dependency, or for a new leader.
func (r *Run) spareLatecomers() {
	for _, s := range r.services {
		if !s.MayBeSpared || !s.state().unwritten() || s.sparedStatus.GetState() == skep.ServiceConvergence_FAILED {
			continue
		}
		group := r.where(func(other *service) bool { return other.MayBeSpared && other.SpareGroup == s.SpareGroup })
		ready := s.sparedStatus.GetUpToDate() > 0
		starts := s.SpareReason == skep.DeployedService_STARTING && s.sparedStatus.GetStarting() > 0
		groupIsReturning := slices.ContainsFunc(group, (*service).GetWritten)
		if !starts && (!ready || groupIsReturning) {
			continue
		}
		for _, member := range filter(group, func(member *service) bool { return member.state().unwritten() }) {
			member.startSparing()
		}
	}
}

// revertFailedSpared reverts the services whose new image has turned out to be at fault.
func (r *Run) revertFailedSpared() {
	for _, s := range r.services {
		hasBeenTried := s.sparedFor(skep.DeployedService_STARTING) || s.onProbation() && s.Resumed
		neverRecovered := r.unproven(s) && r.expired() && !s.anyTask(isAtWork)
		if hasBeenTried && (s.failsWhileSpared() || neverRecovered) {
			r.revertBlamed(s)
		}
	}
}

// revertBlamed reverts s and its group, except for the members that are spared in their own right.
func (r *Run) revertBlamed(s *service) {
	for _, member := range r.sparedWith(s) {
		if !hasOwnData(member) && !member.stillStarts() {
			member.stopSparing()
		}
	}
	r.resetChecks() // the old image gets the whole limit
}

// nextToResume returns a service on probation that has everything back that it may need, or nil. Its failure may
// have paused its update, which would otherwise never complete.
func (r *Run) nextToResume() *service {
	for _, s := range r.services {
		if !s.onProbation() || s.Resumed {
			continue
		}
		needed := r.order.WithDependencies([]string{s.Name})
		mayHelp := func(other *service) bool {
			return r.worthWaitingFor(other, needed) && !r.isClientOf(other, s)
		}
		if r.expired() || !r.any(mayHelp) {
			return s
		}
	}
	return nil
}

// isClientOf reports whether s depends on another service, directly or through others.
func (r *Run) isClientOf(s, other *service) bool {
	return s != other && slices.Contains(r.order.WithDependencies([]string{s.Name}), other.Name)
}

// awaitsProbation reports whether it is too early for the sites to pass.
func (r *Run) awaitsProbation() bool { return r.any(r.unproven) && !r.expired() }

// siteOnProbationFails reports whether such a site has yet to get its verdict, which that on another site must not cut short.
func (r *Run) siteOnProbationFails() bool {
	return slices.ContainsFunc(r.decisiveChecks(), func(c *siteCheck) bool { return c.fails() && r.onProbationFor(c.AwaitedSite) != nil })
}

// onProbationFor returns the service of a site if that is on probation, or else nil.
func (r *Run) onProbationFor(st *skep.AwaitedSite) *service {
	if s := r.byName[responsibleFor(st)]; s != nil && s.onProbation() {
		return s
	}
	return nil
}

// unproven reports whether s is on probation, and has yet to show that it works. A newer deploy does not wait for that.
func (r *Run) unproven(s *service) bool {
	if !s.onProbation() || s.sparedStatus == nil || r.hurried() {
		return false
	}
	oldTaskFinishesJob := r.stopping[s.Name].Grace > 0
	if oldTaskFinishesJob {
		return false
	}
	return !s.Resumed || s.sparedStatus.State != skep.ServiceConvergence_CONVERGED
}

// sparedText returns the progress of a spared service, and whether the undo has stopped waiting for it.
func (r *Run) sparedText(s *service) (text string, finished bool) {
	switch {
	case s.stillStarts():
		return "keeps its new image, which is still starting; " + r.revertAdvice(s), false
	case s.onProbation() && !r.record.SitesChecked:
		return "keeps its new image if it works once the other services are back", false
	}
	return "keeps its new image", true
}

func (r *Run) revertAdvice(s *service) string {
	return "to start the old image on its data anyway, run '" + r.revertCommand(s) + "'"
}

func (r *Run) revertCommand(s *service) string {
	switch {
	case r.record.Restores != 0:
		return fmt.Sprintf("swarmctl stack rollback --to %d %s", r.record.Restores, r.record.Stack)
	case s.Action == skep.StackChange_CREATE:
		return "swarmctl stack rollback " + r.record.Stack
	}
	return "swarmctl service rollback " + s.Name
}

// noteSpared names the spared services in the result of an undo.
func (r *Run) noteSpared() {
	for _, s := range r.services {
		if s.keptForData() {
			r.noteKept(s)
		} else if s.Spared {
			r.record.Notes = append(r.record.Notes, "service "+s.Name+" keeps its new image, "+r.whySpared(s))
		}
	}
}

func (r *Run) whySpared(s *service) string {
	const keepInFiles = "; keep that image in the files"
	switch {
	case s.stillStarts():
		return "which is still starting and may be converting its data; " + r.revertAdvice(s)
	case s.SpareReason != skep.DeployedService_OWN_DATA && len(lastingData(s.declared.Spec)) == 0:
		return "like the service with data that has the same image" + keepInFiles
	}
	return "which may have converted its data" + keepInFiles
}
