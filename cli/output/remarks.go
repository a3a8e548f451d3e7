package output

import (
	"fmt"
	"io"

	"skep/internal/stack/remark"
	"skep/internal/sys/escape"
)

// PrintNotes prints the notes of a deploy, the worst first.
func PrintNotes(w io.Writer, notes []remark.Remark) {
	groups := GroupNotes(notes)
	lines := NoteLines(groups)
	for i, same := range groups {
		if same[0].Severity == remark.Warning {
			fmt.Fprintln(w, "Warning:", escape.Line(lines[i]))
		}
	}
	for i, same := range groups {
		if same[0].Severity != remark.Warning {
			fmt.Fprintln(w, "Note:", escape.Line(lines[i]))
		}
	}
}

// GroupBy splits items into groups with the same key, in the order of their first items.
func GroupBy[T any, K comparable](items []T, key func(T) K) [][]T {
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

// GroupNotes groups the notes that differ only in the name of their object.
func GroupNotes(notes []remark.Remark) [][]remark.Remark { return GroupBy(notes, AppearanceOf) }

// appearance is how a remark is printed, apart from the name of its subject.
type appearance struct {
	kind, sentence string
	severity       remark.Severity
}

func AppearanceOf(r remark.Remark) appearance {
	return appearance{r.Subject.Kind, r.Sentence(), r.Severity}
}

// NoteLines returns one line for each group: "services a, b: TEXT".
func NoteLines(groups [][]remark.Remark) []string {
	var lines []string
	for _, same := range groups {
		kind, text := same[0].Subject.Kind, same[0].Sentence()
		if len(same) > 1 {
			kind, text = kind+"s", same[0].SentenceForEach()
		}
		names := FirstFew(same, func(n remark.Remark) string { return n.Subject.Name })
		lines = append(lines, fmt.Sprintf("%s %s: %s", kind, names, text))
	}
	return lines
}
