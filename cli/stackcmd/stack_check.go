package stackcmd

import (
	"errors"
	"slices"

	"skep/api/skep"
	"skep/cli/output"
	"skep/internal/stack/deploy/deployclient"
	"skep/internal/stack/remark"
)

// faultsOf returns the problems that remain once Compose has stopped, or nil. It removes the warnings that repeat them.
func faultsOf(p *deployclient.Planned) error {
	faults := slices.DeleteFunc(slices.Clone(p.Plan.Problems), (*skep.StackProblem).GetUntilComposeStops)
	if len(faults) == 0 {
		return nil
	}
	for _, c := range p.Plan.Changes {
		remark.Remove(c, remark.Refusal)
	}
	return errors.New(p.Request().DescribeProblems(faults))
}

// printFurtherObstacles prints the warnings and losses that would remain once the problems of a plan are corrected.
func printFurtherObstacles(c *output.Console, refused *skep.StackPlan) {
	output.PrintNotes(c.Err, slices.DeleteFunc(notesOf(refused), func(n remark.Remark) bool {
		return n.Severity != remark.Warning || n.Code == remark.Refusal
	}))
	for _, loss := range lossLines(refused.Losses) {
		c.Warn("a deploy would also be refused for " + loss)
	}
}
