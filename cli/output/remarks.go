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

// GroupNotes groups the notes that differ only in the name of their object.
func GroupNotes(notes []remark.Remark) [][]remark.Remark { return GroupBy(notes, AppearanceOf) }

// Appearance is how a remark is printed, apart from the name of its subject.
type Appearance struct {
	kind, sentence string
	severity       remark.Severity
}

// AppearanceOf returns a value that is equal for remarks that can share a line.
func AppearanceOf(r remark.Remark) Appearance {
	return Appearance{r.Subject.Kind, r.Sentence(), r.Severity}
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
