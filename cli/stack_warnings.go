package cli

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"skep/api/skep"
	"skep/internal/project/compose"
	"skep/internal/service/describe"
	"skep/internal/stack/remark"
	"skep/internal/state"
	"skep/model"
)

// groupBy splits items into groups with the same key, in the order of their first items.
func groupBy[T any, K comparable](items []T, key func(T) K) [][]T {
	var groups [][]T
	index := map[K]int{}
	for _, item := range items {
		k := key(item)
		if _, known := index[k]; !known {
			index[k], groups = len(groups), append(groups, nil)
		}
		groups[index[k]] = append(groups[index[k]], item)
	}
	return groups
}

// firstFew names the first items and counts the rest: "a, b, c and 12 more".
func firstFew[T any](items []T, name func(T) string) string {
	return describe.FirstFew(namesOfItems(items, name))
}

// every names all items.
func every[T any](items []T, name func(T) string) string {
	return strings.Join(namesOfItems(items, name), ", ")
}

func namesOfItems[T any](items []T, name func(T) string) (names []string) {
	for _, item := range items {
		names = append(names, name(item))
	}
	return names
}

// printFileWarnings prints the warnings about a stack's files, and then the neutral ones as notes.
func (c *console) printFileWarnings(all []compose.Warning, listVariables func([]string, func(string) string) string) {
	warnings := slices.DeleteFunc(slices.Clone(all), func(w compose.Warning) bool { return w.Neutral })
	notes := slices.DeleteFunc(slices.Clone(all), func(w compose.Warning) bool { return !w.Neutral })
	c.warn(fileWarnings(warnings, listVariables)...)
	c.note(fileWarnings(notes, listVariables)...)
}

// fileWarnings returns one line for each distinct message. A message such as "not supported" does
// not name its setting, so the line has an example of every setting that it applies to. Variables with the
// same fault share a line, on which listVariables names them.
func fileWarnings(warnings []compose.Warning, listVariables func([]string, func(string) string) string) []string {
	var lines []string
	for _, same := range groupBy(warnings, compose.Warning.Cause) {
		var others, variables []string
		for _, w := range same[1:] {
			if w.Variable != same[0].Variable && !slices.Contains(variables, w.Variable) {
				variables = append(variables, w.Variable)
			}
		}
		for _, ofSetting := range groupBy(same[1:], settingOf) {
			others = append(others, firstFew(ofSetting, placeOf))
		}
		if len(variables) > 0 {
			others = []string{listVariables(variables, strings.Clone)}
		}
		line := same[0].String()
		if len(others) > 0 {
			line += " (also " + strings.Join(others, "; ") + ")"
		}
		lines = append(lines, line)
	}
	return lines
}

// settingOf returns the last name in a warning's key: "ports" for services.web.ports.0.
func settingOf(w compose.Warning) string {
	key := strings.TrimRight(w.Source.Key, ".0123456789")
	return key[strings.LastIndex(key, ".")+1:]
}

func placeOf(w compose.Warning) string {
	if w.Source.Key == "" {
		return w.Source.String()
	}
	return w.Source.Key
}

// specNotes returns the standing warnings of a plan that follow from the files alone.
func specNotes(stack *compose.Stack) []remark.Remark {
	var notes []remark.Remark
	for _, s := range stack.Services {
		for _, text := range slices.Concat(model.ServiceWarnings(s.Spec), state.ScheduleWarnings(s.Spec, time.Now())) {
			notes = append(notes, remark.AboutService(remark.Spec, s.Spec.Annotations.Name, text))
		}
	}
	return notes
}

// notesOf returns the notes of all objects in a plan.
func notesOf(plan *skep.StackPlan) []remark.Remark {
	var notes []remark.Remark
	for _, c := range plan.Changes {
		notes = append(notes, changeNotes(c)...)
	}
	return notes
}

// groupNotes groups the notes that differ only in the name of their object.
func groupNotes(notes []remark.Remark) [][]remark.Remark { return groupBy(notes, appearanceOf) }

// appearance is how a remark is printed, apart from the name of its subject.
type appearance struct {
	kind, sentence string
	severity       remark.Severity
}

func appearanceOf(r remark.Remark) appearance {
	return appearance{r.Subject.Kind, r.Sentence(), r.Severity}
}

// stackSentences returns the remarks of a severity about a plan's whole stack. The one on the last backup has its own place.
func stackSentences(plan *skep.StackPlan, severity remark.Severity) []string {
	return remark.Sentences(slices.DeleteFunc(remark.OfStack(plan), func(r remark.Remark) bool {
		return r.Severity != severity || r.Code == remark.LastBackup
	}))
}

// noteLines returns one line for each group: "services a, b: TEXT".
func noteLines(groups [][]remark.Remark) []string {
	var lines []string
	for _, same := range groups {
		kind, text := same[0].Subject.Kind, same[0].Sentence()
		if len(same) > 1 {
			kind, text = kind+"s", same[0].SentenceForEach()
		}
		names := firstFew(same, func(n remark.Remark) string { return n.Subject.Name })
		lines = append(lines, fmt.Sprintf("%s %s: %s", kind, names, text))
	}
	return lines
}
