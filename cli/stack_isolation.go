package cli

import (
	"context"
	"slices"

	"skep/internal/stack/client"
	"skep/internal/stack/compose"
	"skep/internal/stack/remark"
)

// exposureNotes returns the selected cases of lost isolation.
func exposureNotes(stack *compose.Stack, selected func(service string, e compose.Exposure) bool) []remark.Remark {
	var notes []remark.Remark
	for _, s := range stack.Services {
		for _, e := range s.Exposures {
			if name := s.Spec.Annotations.Name; selected(name, e) {
				notes = append(notes, remark.AboutService(remark.Isolation, name, e.String()))
			}
		}
	}
	return notes
}

// findNewExposures describes the isolation that a deploy would be the first to give up.
func findNewExposures(selection *client.Selection) ([]remark.Remark, error) {
	if !slices.ContainsFunc(selection.Services, func(s compose.Service) bool { return len(s.Exposures) > 0 }) {
		return nil, nil
	}
	current, err := selection.Swarm.Specs()
	if err != nil {
		return nil, err
	}
	isNew := func(service string, e compose.Exposure) bool { return e.IsNew(current[service]) }
	return exposureNotes(selection.Stack, isNew), nil
}

// markExposures adds lost isolation to the plan, as the first warnings of each service. What was lost before is a
// standing note.
func (d *deployer) markExposures(p *client.Planned) {
	marks := map[remark.Subject][]remark.Remark{}
	for _, s := range p.Services {
		for _, e := range s.Exposures {
			mark := remark.AboutService(remark.Isolation, s.Spec.Annotations.Name, e.String())
			marks[mark.Subject] = append(marks[mark.Subject], mark)
		}
	}
	for _, c := range p.Plan.Changes {
		first := marks[remark.Subject{Kind: c.Kind, Name: c.Name}]
		for i, mark := range first {
			if slices.Contains(d.newExposures, mark) {
				d.notes.remember(mark.Subject.String(), mark.Sentence())
			} else {
				first[i].Severity, first[i].Standing = remark.Note, true
			}
		}
		remark.Set(c, slices.Concat(first, remark.Of(c)))
	}
}

// repeatExposures ends the output of a deploy with the isolation that it gave up, even after its error.
func (d *deployer) repeatExposures(ctx context.Context, err error) error {
	if len(d.newExposures) == 0 {
		return err
	}
	hasMessage := err != nil && err.Error() != ""
	if hasMessage && ctx.Err() == nil {
		d.printError(err)
		err = exitf(ExitStatus(err), "")
	}
	printNotes(d.Err, d.newExposures)
	return err
}
