package deployclient

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"skep/api/skep"
	"skep/internal/project/compose"
	"skep/internal/stack/plan"
)

// CheckAlone returns the faults for which a plan would refuse the stack in any swarm.
func CheckAlone(ctx context.Context, stack *compose.Stack) error {
	r := &Request{stack: stack}
	problems, err := plan.CheckAlone(ctx, stack.Name, r.parts())
	if err != nil {
		return err
	}
	if len(problems) > 0 {
		return errors.New(r.DescribeProblems(problems))
	}
	return nil
}

// Refusal returns the error for a plan of r that has problems, or nil.
func (r *Request) Refusal(p *skep.StackPlan) error {
	if len(p.Problems) == 0 {
		return nil
	}
	return &refusalError{problems: p.Problems, description: r.DescribeProblems(p.Problems)}
}

// refusalError is the error for a plan that has problems.
type refusalError struct {
	problems    []*skep.StackProblem
	description string
}

func (e *refusalError) Error() string { return e.description + "\nNothing was changed" }

// DescribeProblems returns a line for each problem, with its place in the files.
func (r *Request) DescribeProblems(problems []*skep.StackProblem) string {
	lines := make([]string, len(problems))
	for i, p := range problems {
		lines[i] = fmt.Sprintf("%s: %s %s: %s", r.source(p.Kind, p.Name), p.Kind, p.Name, p.Message)
	}
	return strings.Join(lines, "\n")
}

// source returns where the files declare an object.
func (r *Request) source(kind, name string) compose.Position {
	if r.options.GetRollback() {
		return compose.Position{File: RestoredState(r.restores)}
	}
	type object struct{ kind, name string }
	sources := map[object]compose.Position{}
	add := func(kind, name string, source compose.Position) {
		if _, isKnown := sources[object{kind, name}]; !isKnown {
			sources[object{kind, name}] = source
		}
	}
	for _, n := range r.stack.Networks {
		add("network", n.Spec.GetAnnotations().GetName(), n.Source)
	}
	for _, s := range r.stack.Secrets {
		add("secret", s.Spec.GetAnnotations().GetName(), s.Source)
	}
	for _, c := range r.stack.Configs {
		add("config", c.Spec.GetAnnotations().GetName(), c.Source)
	}
	for _, s := range r.stack.Services {
		add("service", nameOf(s), s.Source)
	}
	for _, e := range r.stack.External {
		add(string(e.Kind), e.Name, e.Source)
	}
	if source, isDeclared := sources[object{kind, name}]; isDeclared {
		return source
	}
	return compose.Position{File: r.stack.Services[0].Source.File}
}
