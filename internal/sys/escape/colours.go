package escape

import (
	"regexp"
	"strings"
)

const resetColours = "\x1b[0m"

// These patterns match complete commands to a terminal, as in ECMA-48.
const (
	controlSequence = `\x1b\[[0-?]*[ -/]*[@-~]`
	// controlString sets a title, for example.
	controlString = `\x1b[\]PX^_][^\a\x1b\n]*(?:\a|\x1b\\)`
	// shortSequence selects a character set or saves the cursor, for example. It excludes the beginnings of the two above.
	shortSequence = `\x1b(?:[ -/]+[0-~]|[0-OQ-WYZ\\\x60-~])`
	// bellOrShift includes the byte with which some terminals end a colour.
	bellOrShift = `[\a\x0e\x0f]`
	anySequence = controlSequence + `|` + controlString + `|` + shortSequence + `|` + bellOrShift
)

var (
	sequence         = regexp.MustCompile(anySequence)
	layoutOrSequence = regexp.MustCompile(`\t|\r*\n|` + anySequence)
	colourSequence   = regexp.MustCompile(`^\x1b\[[0-9;:]*m$`)
)

// WithoutSequences removes colours and other complete sequences from the output of a program. The result still needs [Line].
func WithoutSequences(text string) string { return sequence.ReplaceAllString(text, "") }

// OnlyColours makes the output of a program safe for a terminal. It keeps colours, tabs and line breaks, drops other
// complete sequences, and escapes the rest like [Line]. No colour lasts beyond a line, or beyond the text.
func OnlyColours(text string) string {
	var b strings.Builder
	coloured, done := false, 0
	reset := func() {
		if coloured {
			b.WriteString(resetColours)
		}
		coloured = false
	}
	for _, at := range layoutOrSequence.FindAllStringIndex(text, -1) {
		b.WriteString(Line(text[done:at[0]]))
		done = at[1]
		switch match := text[at[0]:at[1]]; {
		case match == "\t":
			b.WriteString(match)
		case strings.HasSuffix(match, "\n"):
			reset()
			b.WriteByte('\n')
		case colourSequence.MatchString(match):
			b.WriteString(match)
			coloured = match != resetColours
		}
	}
	b.WriteString(Line(text[done:]))
	reset()
	return b.String()
}
