package output

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"skep/internal/sys/escape"
	"skep/internal/sys/userfile"
)

// Streams are the files a command reads and writes.
type Streams struct {
	In       io.Reader
	Out, Err io.Writer
}

// Console is the user's side of a command: its streams and the flags that shape the output.
type Console struct {
	Streams
	Format    string // "table" or "json"
	NoResolve bool   // print IDs instead of names
}

// ReadInput reads a file, or standard input if path is empty or "-".
func (c *Console) ReadInput(path string, limit int) ([]byte, error) {
	if path == "" || path == "-" {
		return userfile.ReadLimited(c.In, "standard input", limit)
	}
	return userfile.Read(path, limit)
}

// Warn prints warnings to standard error, one per line.
func (c *Console) Warn(warnings ...string) {
	for _, w := range warnings {
		fmt.Fprintln(c.Err, "Warning:", escape.Line(w))
	}
}

// WarnExcept prints the warnings that are not among those already shown.
func (c *Console) WarnExcept(shown, warnings []string) {
	for _, w := range warnings {
		if !slices.Contains(shown, w) {
			c.Warn(w)
		}
	}
}

// Note prints remarks that need no action.
func (c *Console) Note(notes ...string) {
	for _, text := range notes {
		fmt.Fprintln(c.Err, "Note:", escape.Line(text))
	}
}

// Paragraph prints one line of text, or on a terminal as many as it needs.
func (c *Console) Paragraph(text string) {
	text = escape.Line(text)
	if columns, _ := terminalSize(c.Out); IsTerminal(c.Out) {
		text = strings.Join(wrapText(columns, text), "\n")
	}
	fmt.Fprintln(c.Out, text)
}
