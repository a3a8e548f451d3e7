package output

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
)

const (
	columnGap     = 2
	shortIDLength = 8
)

// fitTable lays out a table, whose first row has the titles, for a terminal. It leaves out empty columns, and moves
// errors, and then the widest cells, below their rows until the rest fits.
func fitTable(cells [][]string, limit int) (lines []string) {
	titles, body := cells[0], cells[1:]
	names := map[string]bool{}
	for _, row := range body {
		names[row[0]] = true
	}
	id := slices.Index(titles, "ID")
	idIsOptional := id > 0 && len(names) == len(body)
	below := make([][]string, len(cells))
	widths, total, widest := measureTable(cells)
	for ; total > limit && widest > 0; widths, total, widest = measureTable(cells) {
		if idIsOptional && total-widths[id] <= limit {
			widths[id] = 0
			break
		}
		column := widest
		if remarks := slices.Index(titles, "ERROR"); remarks > 0 && widths[remarks] > 0 {
			column = remarks
		}
		longest := columnWidth(body, column)
		for r, row := range body {
			if utf8.RuneCountInString(row[column]) == longest {
				below[r+1] = append(below[r+1], wrapText(limit, "  "+strings.ToLower(titles[column])+": "+row[column])...)
				row[column] = ""
			}
		}
	}
	for r, row := range cells {
		var line strings.Builder
		for i, cell := range row {
			fmt.Fprintf(&line, "%-*.*s", widths[i], widths[i], cell)
		}
		lines = append(append(lines, strings.TrimRight(line.String(), " ")), below[r]...)
	}
	return lines
}

// measureTable returns the width of each column with its gap, and that of a line. widest is the index of the widest
// column after the first, or 0 if those are empty.
func measureTable(cells [][]string) (widths []int, total, widest int) {
	widths = make([]int, len(cells[0]))
	for i, title := range cells[0] {
		width := columnWidth(cells[1:], i)
		if width == 0 {
			continue
		}
		widths[i] = max(width, len(title)) + columnGap
		total += widths[i]
		if widest == 0 || widths[i] >= widths[widest] {
			widest = i
		}
	}
	return widths, total - columnGap, widest
}

func columnWidth(body [][]string, column int) (width int) {
	for _, row := range body {
		width = max(width, utf8.RuneCountInString(row[column]))
	}
	return width
}

// forTerminal puts the name before the ID, which it shortens, and leaves out the digests of images.
func forTerminal[T any](columns []Column[T]) []Column[T] {
	out := slices.Clone(columns)
	if id := columns[0]; id.Title == "ID" {
		out[0] = columns[1]
		out[1] = Column[T]{"ID", func(item T) string { return fmt.Sprintf("%.*s", shortIDLength, id.Value(item)) }}
	}
	for i, c := range out {
		if c.Title == "RUNS" {
			out[i].Value = func(item T) string { return strings.Split(c.Value(item), "@sha")[0] }
		}
	}
	return out
}
