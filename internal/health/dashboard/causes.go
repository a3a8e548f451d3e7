package dashboard

import (
	"cmp"
	"slices"
	"strings"

	"skep/api/skep"
	"skep/internal/service/describe"
)

// causes decides which causes a table shows. It leaves out those that are at the top of the page, and those that
// the row above has.
type causes struct{ top, previous string }

// next returns the cause of the next row, or else a reference to where the page states it.
func (c *causes) next(cause string) (_ string, repeats link) {
	quoted, previous := strings.TrimPrefix(cause, describe.EarlierFailurePrefix), c.previous
	switch c.previous = quoted; {
	case quoted == "":
	case strings.Contains(c.top, quoted):
		return "", link{"as at the top", "#rollout"}
	case quoted == previous:
		return "", link{Text: "the same"}
	}
	return cause, link{}
}

func (t *taskTable) omitRepeatedCauses(top string) {
	c := causes{top: top}
	for i, row := range t.Rows {
		t.Rows[i].Cause, t.Rows[i].Repeats = c.next(row.Cause)
	}
}

func (j *jobSchedule) omitRepeatedCauses(top string) {
	c := causes{top: top}
	for i, run := range j.Runs {
		j.Runs[i].Error, j.Runs[i].Repeats = c.next(run.Error)
	}
}

// addExplanations adds what the explanations of tasks say beyond the top of the page, and each of them once.
func (d *serviceDetail) addExplanations(r request, e *skep.ServiceExplanation, redactor redactor) {
	d.MoreExplanations = int(e.More)
	for _, t := range e.Tasks {
		x := newExplanation(r, t, redactor)
		x.Exclusions = slices.DeleteFunc(x.Exclusions, func(text string) bool { return strings.Contains(d.Reason, text) })
		if t.NextTry != nil && (d.NextTry == "" || timestamp(t.NextTry.AsTime()) < d.NextTry) {
			d.NextTry = timestamp(t.NextTry.AsTime())
		}
		isShown := func(other explanation) bool { return other.Verdict == x.Verdict && other.Next == x.Next }
		switch {
		case hasFailed(t): // the table of tasks has its error
			d.Next = cmp.Or(d.Next, x.Next)
		case slices.ContainsFunc(d.Explanations, isShown), len(d.Explanations) == maxExplanations:
			d.MoreExplanations++
		default:
			d.Explanations = append(d.Explanations, x)
		}
	}
}

// hasFailed reports whether an explanation is about the end of a task, or of the attempt before it.
func hasFailed(t *skep.TaskExplanation) bool {
	return slices.Contains([]skep.TaskExplanation_Cause{
		skep.TaskExplanation_ENDED, skep.TaskExplanation_GIVEN_UP, skep.TaskExplanation_RESTART_DELAY,
		skep.TaskExplanation_UPDATE_PAUSED,
	}, t.Cause)
}
