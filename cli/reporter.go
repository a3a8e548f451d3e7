package cli

import (
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/term"

	"skep/internal/text/escape"
)

const (
	// Bounds on the time between progress lines when the output is not a terminal.
	minLineInterval = time.Second
	maxLineInterval = 30 * time.Second
	barWidth        = 30
)

// reporter prints the progress of an operation.
type reporter interface {
	report(step)
	// end finishes a report. Nothing is written until the next call of report.
	end()
}

func newReporter(out io.Writer, name string) reporter {
	if isTerminal(out) {
		return &screenReporter{out: out, name: name, size: func() (int, int) { return terminalSize(out) }}
	}
	return &lineReporter{out: out, name: name, printed: map[string]string{}}
}

// screenReporter redraws a summary, and below it one line for each unfinished part.
type screenReporter struct {
	out  io.Writer
	name string
	size func() (columns, rows int)

	drawn []string
}

func (r *screenReporter) report(s step) {
	if s.text == "" {
		return
	}
	lines := []string{r.name + bar(s.done, s.all) + " " + s.text}
	// A line that has scrolled off the screen cannot be redrawn.
	_, rows := r.size()
	r.draw(append(lines, s.unfinished(max(rows-2, 1))...))
}

// end leaves only the summary on the screen.
func (r *screenReporter) end() {
	if len(r.drawn) > 0 {
		r.draw(r.drawn[:1])
		fmt.Fprintln(r.out)
		r.drawn = nil
	}
}

// draw replaces the drawn lines, and leaves the cursor on the last.
func (r *screenReporter) draw(lines []string) {
	if slices.Equal(lines, r.drawn) {
		return
	}
	var screen strings.Builder
	if len(r.drawn) > 1 {
		fmt.Fprintf(&screen, "\x1b[%dA", len(r.drawn)-1) // cursor up
	}
	screen.WriteString("\r\x1b[J") // erase from here down
	columns, _ := r.size()
	for i, text := range lines {
		if i > 0 {
			screen.WriteString("\n")
		}
		line := []rune(escape.Line(text))
		screen.WriteString(string(line[:min(len(line), columns-1)])) // a wrapped line cannot be redrawn
	}
	fmt.Fprint(r.out, screen.String())
	r.drawn = lines
}

// lineReporter prints a timestamped line for each change, at most once a second. The summary of an
// operation without parts is also repeated every 30 seconds.
type lineReporter struct {
	out  io.Writer
	name string

	mu      sync.Mutex
	latest  step
	summary string            // as last printed
	printed map[string]string // the last printed text of each part
	at      time.Time
	timer   *time.Timer
}

func (r *lineReporter) report(s step) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if s.text == r.latest.text && slices.Equal(s.parts, r.latest.parts) {
		return
	}
	r.latest = s
	if remaining := minLineInterval - time.Since(r.at); remaining > 0 {
		r.printAfter(remaining)
		return
	}
	r.print()
}

// print writes what is due, and schedules the next repetition. The caller holds r.mu.
func (r *lineReporter) print() {
	if len(r.latest.parts) == 0 {
		r.printSummary()
		r.printAfter(maxLineInterval)
	}
	r.printChanges()
}

func (r *lineReporter) printChanges() {
	for _, p := range r.latest.parts {
		before, mentioned := r.printed[p.name]
		neverUnfinished := p.finished && !mentioned
		if p.text != before && !neverUnfinished && !p.brief {
			r.printed[p.name] = p.text
			r.printLine(p.name + " " + p.text)
		}
	}
	if r.latest.text != r.summary {
		r.printSummary()
	}
}

func (r *lineReporter) printSummary() {
	r.summary = r.latest.text
	r.printLine(r.summary)
}

func (r *lineReporter) printLine(text string) {
	r.at = time.Now()
	fmt.Fprintf(r.out, "%s %s: %s\n", r.at.Format(time.RFC3339), r.name, escape.Line(text))
}

func (r *lineReporter) printAfter(d time.Duration) {
	if r.timer != nil {
		r.timer.Stop()
	}
	r.timer = time.AfterFunc(d, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.timer != nil {
			r.print()
		}
	})
}

func (r *lineReporter) end() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.timer != nil {
		r.timer.Stop()
		r.timer = nil
	}
	r.printChanges()
}

func bar(done, all int) string {
	if all <= 0 {
		return ""
	}
	full := min(barWidth*done/all, barWidth)
	return " [" + strings.Repeat("=", full) + strings.Repeat(" ", barWidth-full) + "]"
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
