package stackcmd

import (
	"slices"
	"strings"
	"time"

	"skep/api/skep"
	"skep/cli/output"
	"skep/internal/project/compose"
	"skep/internal/stack/remark"
	"skep/internal/state"
	"skep/model"
)

// printFileWarnings prints the warnings about a stack's files, and then the neutral ones as notes.
func printFileWarnings(c *output.Console, all []compose.Warning, listVariables func([]string, func(string) string) string) {
	warnings := slices.DeleteFunc(slices.Clone(all), func(w compose.Warning) bool { return w.Neutral })
	notes := slices.DeleteFunc(slices.Clone(all), func(w compose.Warning) bool { return !w.Neutral })
	c.Warn(fileWarnings(warnings, listVariables)...)
	c.Note(fileWarnings(notes, listVariables)...)
}

// fileWarnings returns one line for each distinct message. A message such as "not supported" does
// not name its setting, so the line has an example of every setting that it applies to. Variables with the
// same fault share a line, on which listVariables names them.
func fileWarnings(warnings []compose.Warning, listVariables func([]string, func(string) string) string) []string {
	var lines []string
	for _, same := range output.GroupBy(warnings, compose.Warning.Cause) {
		var others, variables []string
		for _, w := range same[1:] {
			if w.Variable != same[0].Variable && !slices.Contains(variables, w.Variable) {
				variables = append(variables, w.Variable)
			}
		}
		for _, ofSetting := range output.GroupBy(same[1:], settingOf) {
			others = append(others, output.FirstFew(ofSetting, placeOf))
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

// stackSentences returns the remarks of a severity about a plan's whole stack. The one on the last backup has its own place.
func stackSentences(plan *skep.StackPlan, severity remark.Severity) []string {
	return remark.Sentences(slices.DeleteFunc(remark.OfStack(plan), func(r remark.Remark) bool {
		return r.Severity != severity || r.Code == remark.LastBackup
	}))
}
