package describe

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"skep/api"
	"skep/api/skep"
)

// TaskName returns a task's name without its ID: "web.3".
func TaskName(t *api.Task) string {
	if short, ok := strings.CutSuffix(t.GetAnnotations().GetName(), "."+t.Id); ok {
		return short
	}
	slot := strconv.FormatUint(t.Slot, 10)
	if t.Slot == 0 {
		slot = t.NodeId
	}
	return cmp.Or(t.GetServiceAnnotations().GetName(), t.ServiceId) + "." + slot
}

// RunSuffix returns what tells the tasks of a job's runs apart in a log: "#3" for run 3. It is "" for other tasks.
func RunSuffix(t *api.Task) string {
	if run := t.GetJobIteration().GetIndex(); run > 0 {
		return "#" + strconv.FormatUint(run, 10)
	}
	return ""
}

// Replicas returns the running and desired counts of a service: "2/3".
func Replicas(c *skep.ServiceConvergence) string {
	text := fmt.Sprintf("%d/%d", c.GetRunning(), c.GetDesired())
	if c.GetStopped() {
		text += " (stopped)"
	}
	if c.GetCompleted() > 0 {
		text += fmt.Sprintf(" (%d completed)", c.GetCompleted())
	}
	if c.GetRestarting() > 0 {
		text += fmt.Sprintf(" (%d restarting)", c.GetRestarting())
	}
	if c.GetUnknown() > 0 {
		text += fmt.Sprintf(" (%d unknown)", c.GetUnknown())
	}
	return text
}
