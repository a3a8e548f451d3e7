package output

import (
	"io"
	"os"
	"strings"

	"golang.org/x/term"
)

// IsTerminal reports whether w is a terminal.
func IsTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

func terminalSize(w io.Writer) (columns, rows int) {
	if f, ok := w.(*os.File); ok {
		if columns, rows, err := term.GetSize(int(f.Fd())); err == nil && columns > 0 && rows > 0 {
			return columns, rows
		}
	}
	const defaultColumns, defaultRows = 80, 24
	return defaultColumns, defaultRows
}

// wrapText is wrapLines, except for a text with a command, which must work when pasted.
func wrapText(columns int, text string) []string {
	if strings.Contains(text, " '") {
		return []string{text}
	}
	return wrapLines(columns, text)
}

// wrapLines breaks lines at spaces, and indents their continuations.
func wrapLines(columns int, lines ...string) (wrapped []string) {
	const indent = "      "
	columns = max(columns, 2*len(indent))
	for _, line := range lines {
		for end := fitting(line, columns); end < len(line); end = fitting(line, columns) {
			if space := strings.LastIndexByte(line[:end+1], ' '); space > len(indent) {
				end = space
			}
			wrapped = append(wrapped, line[:end])
			line = indent + strings.TrimLeft(line[end:], " ")
		}
		wrapped = append(wrapped, line)
	}
	return wrapped
}

// fitting returns how many bytes of line are sure to fit in columns.
func fitting(line string, columns int) int {
	const firstWide = '\u1100' // from here on, a character may take two columns
	for i, c := range line {
		columns--
		if c >= firstWide {
			columns--
		}
		if columns < 0 {
			return i
		}
	}
	return len(line)
}
