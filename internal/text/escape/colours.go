package escape

import (
	"regexp"
	"strings"
)

const resetColours = "\x1b[0m"

var (
	// layoutOrSequence matches a tab, a line break, a control sequence, or an operating system command such as a title.
	layoutOrSequence = regexp.MustCompile(`\t|\r*\n|\x1b\[[0-?]*[ -/]*[@-~]|\x1b\][^\a\x1b\n]*(?:\a|\x1b\\)`)
	colourSequence   = regexp.MustCompile(`^\x1b\[[0-9;:]*m$`)
)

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
