package deploy

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/internal/service/converge"
	"skep/internal/sites/verdict"
	"skep/internal/state"
)

// maxProgressBytes limits the texts about all services, because a record must fit in a raft entry.
const maxProgressBytes = 256 << 10

// Report returns a copy of the record with the present deadline, and the progress of each service.
func (r *Run) Report() *skep.StackDeploy {
	report := proto.CloneOf(r.record)
	if !Decided(report) {
		report.Deadline = timestamppb.New(r.deadlineAt(r.now))
		r.describe(report)
	}
	return report
}

// describe fills in the progress of the services of d, which is a copy of the record, or the record as the run concludes.
func (r *Run) describe(d *skep.StackDeploy) {
	limit := maxProgressBytes / 2 / max(len(r.services), 1)
	for i, s := range r.services {
		out := d.Services[i]
		out.Reason = s.reason(limit)
		out.AllExitedReason = ""
		if s.allExited() {
			out.AllExitedReason = out.Reason
		}
		r.describeService(s, out)
		out.Text = clip(out.Text+r.graceText(s)+r.waitingVerdictText(s), limit)
	}
}

// allExited reports whether s is meant to keep running, and all of its tasks have exited with status 0.
func (s *service) allExited() bool {
	if !s.state().succeeded() || s.declared.AwaitedToComplete {
		return false
	}
	return converge.Exited(s.declared.Spec, s.status) != "" && s.status.GetRunning() == 0
}

// reason returns why s has not converged, or else a warning about it.
func (s *service) reason(limit int) string {
	reason := clip(s.status.GetReason(), limit)
	if !s.state().succeeded() {
		return reason
	}
	if reason == "" && !state.Scheduled(s.declared.Spec) {
		reason = converge.Unreached(s.status)
	}
	if s.declared.AwaitedToComplete {
		return reason
	}
	return cmp.Or(converge.Exited(s.declared.Spec, s.status), reason)
}

func (r *Run) describeService(s *service, out *skep.DeployedService) {
	out.Finished, out.Ready, out.Wait = false, false, nil
	if s.state() == stateFailed {
		return // it has its text
	}
	if w := s.status.GetWait(); w != nil {
		out.Wait = &skep.Wait{TaskId: w.TaskId, Deadline: w.Deadline}
	}
	check := r.shownCheck(s)
	switch {
	case slices.Contains(r.record.AtWork, s.Name):
		out.Text = "is at work on its data, so the undo waits"
	case check != nil && !s.stillStarts():
		out.Text, out.Wait = check.progress()
	case r.confirming != nil && r.confirming.doubts[s.Name] != "":
		out.Text = r.confirming.doubts[s.Name]
	case s.deferred:
		out.Text = "stays stopped until the sites work"
	case s.state().unwritten():
		out.Text = r.whyUnwritten(s)
		if out.Text == "" {
			out.Text, out.Ready = "is ready to be deployed", true
		}
	case s.state() == stateSpared:
		out.Text, out.Finished = r.sparedText(s)
	default:
		out.Text, out.Finished = s.progress.Text, s.state().succeeded()
	}
}

// graceText returns a clause about the slow stop that s waits for, or "".
func (r *Run) graceText(s *service) string {
	grace := r.awaitedGrace(s)
	switch {
	case grace == 0:
		return ""
	case r.paused():
		return fmt.Sprintf("; the timeout pauses while an old task uses its grace period of %s", grace)
	}
	return fmt.Sprintf("; an old task uses its grace period of %s", grace)
}

// waitingVerdictText returns a clause about a failing site whose verdict waits for the slow stop of s, or "".
func (r *Run) waitingVerdictText(s *service) string {
	if r.checkMode != checkDuringStop || r.isUndo() || r.awaitedGrace(s) == 0 {
		return ""
	}
	for _, c := range r.openChecks() {
		hasBroken := c.worked && c.fails() && historyOf(c.AwaitedSite) != brokenAtStart
		if hasBroken && c.verdictWaits {
			return fmt.Sprintf("; meanwhile, a site of %s fails (%s), and 'swarmctl stack cancel %s' stops the deploy now",
				responsibleFor(c.AwaitedSite), c.latest.Cause, r.record.Stack)
		}
	}
	return ""
}

// whyUnwritten says what the write of s waits for, or returns "".
func (r *Run) whyUnwritten(s *service) string {
	if d := r.awaitedDependency(s); d != nil {
		if d == r.unresolved(s) && r.byName[d.Service].status.Starting > 0 {
			return "waits up to a minute for the name of " + d.Service + ", which resolves once that service is healthy"
		}
		return fmt.Sprintf("waits for %s (%s)", d.Service, d.Condition)
	}
	switch {
	case s.state() != stateBlocked:
		return ""
	case s.obstacle.predecessor == "":
		return "waits for its image to be pulled"
	}
	return "waits for " + s.obstacle.predecessor + " to stop"
}

// shownCheck returns the check that the progress of s shows, or nil. An undo may lack the site's own service.
func (r *Run) shownCheck(s *service) (worst *siteCheck) {
	for _, c := range r.decisiveChecks() {
		if s != cmp.Or(r.byName[responsibleFor(c.AwaitedSite)], r.services[0]) {
			continue
		}
		if worst == nil || c.latest.Row > worst.latest.Row {
			worst = c
		}
	}
	return worst
}

func (c *siteCheck) progress() (string, *skep.Wait) {
	text := "waits for its site to answer"
	switch {
	case c.latest.Row == verdict.NewMaintenance:
		return text + "; " + c.latest.Seen() + ", which passes after a minute, because the site has not worked before", nil
	case c.awaitsCertificate():
		return "waits up to a minute for the certificate of its site", nil
	case !c.fails():
		return text, nil
	case c.Foreign:
		text = "waits for a site of another stack to answer"
	default:
		text += "; " + c.latest.Cause
	}
	if c.deadline.Reason != "" {
		return text + "; " + c.deadline.Reason, nil
	}
	return text, &skep.Wait{Deadline: timestamppb.New(c.deadline.At)}
}

func clip(text string, limit int) string {
	if len(text) > limit {
		text = text[:limit] + "…"
	}
	return strings.ToValidUTF8(text, "")
}
