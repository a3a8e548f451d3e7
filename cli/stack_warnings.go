package cli

import (
	"fmt"
	"slices"
	"strings"

	"skep/api/skep"
	"skep/internal/stack/compose"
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
	const shown = 3
	var names []string
	for _, item := range items[:min(len(items), shown)] {
		names = append(names, name(item))
	}
	if len(items) > shown {
		return fmt.Sprintf("%s and %d more", strings.Join(names, ", "), len(items)-shown)
	}
	return strings.Join(names, ", ")
}

// fileWarnings returns one line for each distinct message. A message such as "not supported" does
// not name its setting, so the line has an example of every setting that it applies to.
func fileWarnings(warnings []compose.Warning) []string {
	var lines []string
	for _, same := range groupBy(warnings, func(w compose.Warning) string { return w.Message }) {
		var others []string
		for _, ofSetting := range groupBy(same[1:], settingOf) {
			others = append(others, firstFew(ofSetting, placeOf))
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

// objectNote is a remark about one object of a stack.
type objectNote struct{ kind, name, text string }

// notesOf returns the notes of all objects in a plan.
func notesOf(plan *skep.StackPlan) []objectNote {
	var notes []objectNote
	for _, c := range plan.Changes {
		for _, text := range changeNotes(c) {
			notes = append(notes, objectNote{c.Kind, c.Name, text})
		}
	}
	return notes
}

// groupNotes groups the notes that differ only in the name of their object.
func groupNotes(notes []objectNote) [][]objectNote {
	return groupBy(notes, func(n objectNote) objectNote { return objectNote{kind: n.kind, text: n.text} })
}

// noteLines returns one line for each group: "services a, b: TEXT".
func noteLines(groups [][]objectNote) []string {
	var lines []string
	for _, same := range groups {
		kind := same[0].kind
		if len(same) > 1 {
			kind += "s"
		}
		names := firstFew(same, func(n objectNote) string { return n.name })
		lines = append(lines, fmt.Sprintf("%s %s: %s", kind, names, same[0].text))
	}
	return lines
}

// lookupWarnings returns lookupFailures with their consequence.
func lookupWarnings(lookups map[string]*imageLookup) []string {
	lines := lookupFailures(lookups)
	for i := range lines {
		lines[i] += "; the tag was not checked: services keep the digest they have, which may be outdated, " +
			"or each node resolves the image itself"
	}
	return lines
}

// lookupFailures returns one line for each reason why images could not be looked up.
func lookupFailures(lookups map[string]*imageLookup) []string {
	failed := slices.DeleteFunc(sortedKeys(lookups), func(image string) bool { return lookups[image].err == nil })
	var lines []string
	for _, images := range groupBy(failed, func(image string) string { return lookups[image].cause() }) {
		line := lookups[images[0]].err.Error()
		if len(images) > 1 {
			line += " (also " + firstFew(images[1:], strings.Clone) + ")"
		}
		lines = append(lines, line)
	}
	return lines
}
