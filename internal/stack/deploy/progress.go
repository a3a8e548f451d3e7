package deploy

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/workload/converge"
)

// maxProgressBytes limits the texts about all services, because a record must fit in a raft entry.
const maxProgressBytes = 256 << 10

// Report returns a copy of the record with the progress of each service.
func (r *Run) Report() *skep.StackDeploy {
	report := proto.CloneOf(r.record)
	if !Decided(report) {
		r.describe(report, r.observedAt)
	}
	return report
}

// describe fills in the progress of the services of d, which is the record or a copy.
func (r *Run) describe(d *skep.StackDeploy, now time.Time) {
	limit := maxProgressBytes / 2 / max(len(r.services), 1)
	for i, s := range r.services {
		out := d.Services[i]
		out.Finished, out.Reason, out.Ready = s.settled(), clip(s.status.GetReason(), limit), false
		if out.Finished && out.Reason == "" && !state.Scheduled(s.declared.Spec) {
			out.Reason = converge.Unreached(s.status)
		}
		if out.Finished && !s.declared.AwaitedToComplete {
			out.Reason = cmp.Or(converge.Exited(s.declared.Spec, s.status), out.Reason)
		}
		out.Wait = nil
		if w := s.status.GetWait(); w != nil && !s.Failed {
			out.Wait = &skep.Wait{TaskId: w.TaskId, Deadline: w.Deadline}
		}
		text := s.progress.Text
		switch unmet := r.unmet(s); {
		case s.Failed:
			text = s.Text
		case slices.Contains(r.record.AtWork, s.Name):
			text, out.Finished = "is at work on its data, so the undo waits", false
		case r.checkOf(s) != nil:
			text, out.Wait = r.siteProgress(r.checkOf(s))
			out.Finished = false
		case s.Spared:
			text = "keeps its new image"
		case s.Written:
		case unmet != nil && unmet == r.unresolved(s) && r.byName[unmet.Service].status.Starting > 0:
			text = "waits up to a minute for the name of " + unmet.Service + ", which resolves once that service is healthy"
		case unmet != nil && (!r.writesAll() || !r.expired(now)):
			text = fmt.Sprintf("waits for %s (%s)", unmet.Service, unmet.Condition)
		case s.predecessor == Pulling:
			text = "waits for its image to be pulled"
		case s.predecessor != "":
			text = "waits for " + s.predecessor + " to stop"
		default:
			text, out.Ready = "is ready to be deployed", true
		}
		out.Text = clip(text, limit)
	}
}

func clip(text string, limit int) string {
	if len(text) > limit {
		text = text[:limit] + "…"
	}
	return strings.ToValidUTF8(text, "")
}
