package cli

import (
	"context"
	"slices"

	"skep/api/skep"
	"skep/internal/stack/compose"
)

// exposureNotes returns the selected cases of lost isolation.
func exposureNotes(stack *compose.Stack, selected func(service string, e compose.Exposure) bool) []objectNote {
	var notes []objectNote
	for _, s := range stack.Services {
		for _, e := range s.Exposures {
			if name := s.Spec.Annotations.Name; selected(name, e) {
				notes = append(notes, serviceNote(name, e.String()))
			}
		}
	}
	return notes
}

// findNewExposures describes the isolation that a deploy would be the first to give up.
func (r *stackRequest) findNewExposures() ([]objectNote, error) {
	if !slices.ContainsFunc(r.Services, func(s compose.Service) bool { return len(s.Exposures) > 0 }) {
		return nil, nil
	}
	current, err := r.facts.specs()
	if err != nil {
		return nil, err
	}
	isNew := func(service string, e compose.Exposure) bool { return e.IsNew(current[service]) }
	return exposureNotes(r.Stack, isNew), nil
}

// markExposures adds lost isolation to the plan, as the first warnings of each service. What was lost before is a
// standing note.
func (r *stackRequest) markExposures(plan *skep.StackPlan) {
	marks := map[string][]string{}
	for _, s := range r.Services {
		for _, e := range s.Exposures {
			marks[s.Spec.Annotations.Name] = append(marks[s.Spec.Annotations.Name], e.String())
		}
	}
	for _, c := range plan.GetChanges() {
		if c.Kind != "service" {
			continue
		}
		c.Warnings = slices.Concat(marks[c.Name], c.Warnings)
		for _, text := range marks[c.Name] {
			if slices.Contains(r.newExposures, serviceNote(c.Name, text)) {
				r.notes.remember(c.Kind+" "+c.Name, text)
			} else {
				c.Neutral, c.Standing = append(c.Neutral, text), append(c.Standing, text)
			}
		}
	}
}

// deployNotes returns the plan's notes, without those that a deploy has already printed.
func (r *stackRequest) deployNotes(plan *skep.StackPlan) []objectNote {
	return slices.DeleteFunc(notesOf(plan), func(n objectNote) bool { return slices.Contains(r.newExposures, n) })
}

// repeatExposures ends the output of a deploy with the isolation that it gave up, even after its error.
func (a *app) repeatExposures(ctx context.Context, r *stackRequest, err error) error {
	if len(r.newExposures) > 0 && err != nil && err.Error() != "" && ctx.Err() == nil {
		a.printError(err)
		err = exitf(ExitStatus(err), "")
	}
	printNotes(a.Err, r.newExposures)
	return err
}
