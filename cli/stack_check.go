package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"skep/api/skep"
	"skep/internal/stack/plan"
)

// checkAlone returns the faults for which a plan would refuse the stack in any swarm.
func (r *stackRequest) checkAlone(ctx context.Context) error {
	var parts []*skep.StackPart
	for _, p := range r.parts() {
		parts = append(parts, p.part)
	}
	problems, err := plan.CheckAlone(ctx, r.Name, parts)
	if err != nil || len(problems) == 0 {
		return err
	}
	return errors.New(r.describeProblems(problems))
}

// describeProblems returns a line for each problem, with its place in the files.
func (r *stackRequest) describeProblems(problems []*skep.StackProblem) string {
	lines := make([]string, len(problems))
	for i, p := range problems {
		lines[i] = fmt.Sprintf("%s: %s %s: %s", r.source(p.Kind, p.Name), p.Kind, p.Name, p.Message)
	}
	return strings.Join(lines, "\n")
}

// faultsOf returns the problems that remain once Compose has stopped, or nil. It removes the warnings that repeat them.
func (r *stackRequest) faultsOf(p *skep.StackPlan) error {
	faults := slices.DeleteFunc(slices.Clone(p.Problems), (*skep.StackProblem).GetUntilComposeStops)
	if len(faults) == 0 {
		return nil
	}
	for _, c := range p.Changes {
		c.Warnings = slices.DeleteFunc(c.Warnings, func(text string) bool {
			return slices.ContainsFunc(faults, func(f *skep.StackProblem) bool { return f.Name == c.Name && f.Message == text })
		})
	}
	return errors.New(r.describeProblems(faults))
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
