package stackcmd

import (
	"slices"

	"skep/internal/project/compose"
	"skep/internal/stack/deploy/deployclient"
	"skep/internal/stack/remark"
)

// exposureNotes returns each case of lost isolation.
func exposureNotes(stack *compose.Stack) []remark.Remark {
	var notes []remark.Remark
	for _, s := range stack.Services {
		for _, e := range s.Exposures {
			notes = append(notes, remark.AboutService(remark.Isolation, s.Spec.Annotations.Name, e.String()))
		}
	}
	return notes
}

// markExposures adds the isolation that is lost already to the plan, as the first notes of each service.
func markExposures(p *deployclient.Planned) {
	marks := map[remark.Subject][]remark.Remark{}
	for _, mark := range exposureNotes(p.Stack) {
		mark.Severity, mark.Standing = remark.Note, true
		marks[mark.Subject] = append(marks[mark.Subject], mark)
	}
	for _, c := range p.Plan.Changes {
		remark.Set(c, slices.Concat(marks[remark.Subject{Kind: c.Kind, Name: c.Name}], remark.Of(c)))
	}
}
