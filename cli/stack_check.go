package cli

import (
	"errors"
	"slices"

	"skep/api/skep"
	"skep/internal/stack/client"
)

// faultsOf returns the problems that remain once Compose has stopped, or nil. It removes the warnings that repeat them.
func faultsOf(p *client.Planned) error {
	faults := slices.DeleteFunc(slices.Clone(p.Plan.Problems), (*skep.StackProblem).GetUntilComposeStops)
	if len(faults) == 0 {
		return nil
	}
	for _, c := range p.Plan.Changes {
		c.Warnings = slices.DeleteFunc(c.Warnings, func(text string) bool {
			return slices.ContainsFunc(faults, func(f *skep.StackProblem) bool { return f.Name == c.Name && f.Message == text })
		})
	}
	return errors.New(p.Request().DescribeProblems(faults))
}

// printFurtherObstacles prints the warnings and losses that would remain once the problems of a plan are corrected.
func (c *console) printFurtherObstacles(refused *skep.StackPlan) {
	printNotes(c.Err, slices.DeleteFunc(notesOf(refused), func(n objectNote) bool {
		return n.neutral || slices.ContainsFunc(refused.Problems, func(p *skep.StackProblem) bool { return p.Message == n.text })
	}))
	for _, loss := range lossLines(refused.Losses) {
		c.warn("a deploy would also be refused for " + loss)
	}
}
