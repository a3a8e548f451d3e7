package output

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"skep/internal/sys/escape"
)

// Column is one column of a table.
type Column[T any] struct {
	Title string
	Value func(T) string
}

// PrintTable prints items as a table, which on a terminal fits its width.
func PrintTable[T any](c *Console, items []T, columns []Column[T]) error {
	cells := tableCells(items, columns)
	if !IsTerminal(c.Out) || len(items) == 0 {
		return writeTable(c.Out, cells)
	}
	width, _ := terminalSize(c.Out)
	_, err := fmt.Fprintln(c.Out, strings.Join(fitTable(cells, width), "\n"))
	return err
}

// tableCells returns a row of titles, and a row for each item.
func tableCells[T any](items []T, columns []Column[T]) [][]string {
	cells := make([][]string, len(items)+1)
	for _, column := range columns {
		cells[0] = append(cells[0], column.Title)
		for i, item := range items {
			cells[i+1] = append(cells[i+1], escape.Line(column.Value(item)))
		}
	}
	return cells
}

func writeTable(out io.Writer, cells [][]string) error {
	w := NewTabWriter(&trimmer{w: out})
	for _, row := range cells {
		fmt.Fprintln(w, strings.Join(row, "\t"))
	}
	return w.Flush()
}

// NewTabWriter returns a writer that aligns tab-separated columns. The caller must flush it.
func NewTabWriter(w io.Writer) *tabwriter.Writer { return tabwriter.NewWriter(w, 0, 4, 2, ' ', 0) }

// trimmer is a writer that strips the trailing spaces with which tabwriter pads lines.
type trimmer struct {
	w      io.Writer
	spaces int
}

func (t *trimmer) Write(p []byte) (int, error) {
	var out []byte
	for _, c := range p {
		switch c {
		case ' ':
			t.spaces++
			continue
		case '\n':
		default:
			out = append(out, strings.Repeat(" ", t.spaces)...)
		}
		t.spaces = 0
		out = append(out, c)
	}
	if _, err := t.w.Write(out); err != nil {
		return 0, err
	}
	return len(p), nil
}
