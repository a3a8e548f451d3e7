package compose

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/agnivade/levenshtein"

	"skep/internal/sys/flagname"
)

// maxShown limits the problems in the text of an Error.
const maxShown = 100

// Error lists what is wrong with the files of a stack, in the order of the files and their lines.
type Error struct {
	Problems []Warning
	// Warnings can explain a problem, so the caller shows them too.
	Warnings []Warning
}

func (e *Error) Error() string {
	var lines []string
	for _, p := range e.Problems[:min(len(e.Problems), maxShown)] {
		lines = append(lines, p.String())
	}
	if more := len(e.Problems) - maxShown; more > 0 {
		lines = append(lines, fmt.Sprintf("and %d more errors", more))
	}
	return strings.Join(lines, "\n")
}

// positionError is an error at one place in a file.
type positionError struct{ Warning }

func (e *positionError) Error() string { return e.String() }

func (p Position) errorf(format string, args ...any) error {
	return &positionError{Warning{Source: p, Message: fmt.Errorf(format, args...).Error()}}
}

// fail records an error, if there is one, so that reading can continue and find the others.
func (r *reader) fail(err error) {
	if err == nil || r.stopped {
		return
	}
	problem := Warning{Message: err.Error()}
	if e, ok := errors.AsType[*positionError](err); ok {
		problem = e.Warning
	}
	if names := slices.DeleteFunc(slices.Clone(r.unset[problem.Source.Key]), r.mayBePassword); len(names) > 0 {
		problem.Message += fmt.Sprintf(" (the value uses $%s, which is not set)", strings.Join(names, " and $"))
	}
	for key := problem.Source.Key; key != ""; key = parentOf(key) {
		r.failed[key] = true
	}
	r.problems = append(r.problems, problem)
}

// failFile records an error, if there is one, that keeps a whole file from being read. The other files
// are still checked, but not merged.
func (r *reader) failFile(err error) {
	if err != nil {
		r.fail(err)
		r.incomplete = true
	}
}

// stop records an error after which other errors would be misleading or too expensive to find, and
// returns it.
func (r *reader) stop(err error) error {
	r.fail(err)
	r.stopped = true
	return err
}

func (r *reader) failf(key, format string, args ...any) { r.fail(r.at(key).errorf(format, args...)) }

func (r *reader) warnf(at Position, format string, args ...any) {
	r.warnings = append(r.warnings, Warning{Source: at, Message: fmt.Sprintf(format, args...)})
}

// informf adds a neutral warning about a key.
func (r *reader) informf(key, format string, args ...any) {
	r.warnings = append(r.warnings, Warning{Source: r.at(key), Message: fmt.Sprintf(format, args...), Neutral: true})
}

// warnOfVariable adds a warning that many variables can share. predicate follows the name.
func (r *reader) warnOfVariable(at Position, name, predicate string) {
	name = fmt.Sprintf("%.80s", name)
	r.warnings = append(r.warnings, Warning{Source: at, Variable: name, Message: "the variable " + name + " " + predicate})
}

// sorted returns warnings or problems in the order of the files and their lines.
func (r *reader) sorted(list []Warning) []Warning {
	slices.SortStableFunc(list, func(a, b Warning) int {
		return cmp.Or(cmp.Compare(r.fileOrder[a.Source.File], r.fileOrder[b.Source.File]),
			cmp.Compare(a.Source.Line, b.Source.Line), cmp.Compare(a.Source.Key, b.Source.Key),
			cmp.Compare(a.Message, b.Message))
	})
	return slices.Compact(list)
}

// suggest returns "did you mean NAME?" for the nearest name, or else the given advice.
func suggest(typed string, names []string, advice string) string {
	const maxLength = 100
	if len(typed) > maxLength {
		return advice
	}
	shortest := min(flagname.MaxEditDistance+1, len(typed)-1)
	for _, name := range names {
		if distance := levenshtein.ComputeDistance(strings.ToLower(typed), name); distance < shortest {
			shortest, advice = distance, "did you mean "+name+"?"
		}
	}
	return advice
}

// suggestChoice is like suggest, and lists all choices if none is near.
func suggestChoice(typed string, choices []string) string {
	return suggest(typed, choices, "choose "+strings.Join(choices, " or "))
}
