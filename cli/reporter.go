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
	// countdownAfter is how long a report runs before it shows the time that is left.
	countdownAfter = 3 * time.Second
	// A timeout beyond maxCountdown stands for a wait without a limit.
	maxCountdown = 30 * 24 * time.Hour
)

// reporter prints the progress of an operation.
type reporter interface {
	report(step)
	// end finishes a report. Nothing is written until the next call of report.
	end()
}

func newReporter(out io.Writer, name string) reporter {
	if isTerminal(out) {
		return &screenReporter{out: out, name: name, began: time.Now(), size: func() (int, int) { return terminalSize(out) }}
	}
	return &lineReporter{out: out, name: name, began: time.Now(), printed: map[string]printedPart{}}
}

// reportWhile runs work, and reports s if that takes a while.
func reportWhile(r reporter, s step, work func()) {
	defer r.end()
	done := make(chan struct{})
	go func() {
		defer close(done)
		work()
	}()
	for pause := countdownAfter; ; pause = minLineInterval {
		select {
		case <-done:
			return
		case <-time.After(pause):
			r.report(s)
		}
	}
}

// countdown returns a clause with the first limit that a wait of s reaches, or "".
func countdown(began time.Time, s step, w wait) string {
	own, whole := time.Until(w.deadline).Round(time.Second), time.Until(s.timeout).Round(time.Second)
	switch {
	case s.reached || time.Since(began) < countdownAfter:
		return ""
	case own > 0 && (own < whole || whole <= 0):
		return "; giving up in " + own.String()
	case whole > 0 && whole < maxCountdown:
		return "; timeout in " + whole.String()
	}
	return ""
}

// screenReporter redraws a summary, and below it each unfinished part.
type screenReporter struct {
	out   io.Writer
	name  string
	began time.Time
	size  func() (columns, rows int)

	summary string
	// stoppedShort is set if the report is over although some parts have not finished.
	stoppedShort bool
	drawn        []string
}

func (r *screenReporter) report(s step) {
	if s.text == "" {
		return
	}
	r.summary = r.name + bar(s.done, s.all) + " " + s.text
	summary, parts := r.summary, s.unfinished()
	r.stoppedShort = s.reached && len(parts) > 0
	if len(parts) == 0 {
		summary += countdown(r.began, s, s.wait)
	}
	// A line that the terminal wraps, or that has scrolled off the screen, cannot be redrawn.
	columns, rows := r.size()
	room := max(rows-1, 2)
	lines := wrapLines(columns-1, s.lines(summary)...)
	for i, p := range parts {
		next := wrapLines(columns-1, p.lines("  "+p.name+" "+p.text+countdown(r.began, s, p.wait))...)
		if forRest := min(len(parts)-1-i, 1); len(lines)+len(next)+forRest > room {
			lines = append(lines, fmt.Sprintf("  and %d more", len(parts)-i))
			break
		}
		lines = append(lines, next...)
	}
	r.draw(lines[:min(len(lines), room)])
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

// end leaves only the summary on the screen, unless its bar would stay unfinished.
func (r *screenReporter) end() {
	if r.stoppedShort {
		r.draw(nil)
	}
	if len(r.drawn) > 0 {
		columns, _ := r.size()
		r.draw(wrapLines(columns-1, escape.Line(r.summary)))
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
	screen.WriteString(strings.Join(lines, "\n"))
	fmt.Fprint(r.out, screen.String())
	r.drawn = lines
}

// lineReporter prints a timestamped line for each change, at most once a second. It repeats what is unfinished
// every 30 seconds.
type lineReporter struct {
	out   io.Writer
	name  string
	began time.Time

	mu      sync.Mutex
	latest  step
	printed map[string]printedPart // by name, which is "" for the summary
	at      time.Time
	timer   *time.Timer
}

type printedPart struct {
	text, check string
	at          time.Time
}

func (r *lineReporter) report(s step) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.latest = s
	r.print()
}

// print writes what is due. It goes on by itself, because a poll may hang. The caller holds r.mu.
func (r *lineReporter) print() {
	if remaining := minLineInterval - time.Since(r.at); remaining > 0 {
		r.printAfter(remaining)
		return
	}
	r.printChanges()
	r.printAfter(minLineInterval)
}

func (r *lineReporter) printChanges() {
	s := r.latest
	for _, p := range s.parts {
		_, mentioned := r.printed[p.name]
		if neverUnfinished := p.finished && !mentioned; !neverUnfinished && !p.brief {
			r.printIfDue(p)
		}
	}
	if s.text != "" {
		r.printIfDue(part{text: s.text, wait: s.wait, finished: s.reached || len(s.unfinished()) > 0})
	}
}

func (r *lineReporter) printIfDue(p part) {
	before := r.printed[p.name]
	repeats := !p.finished && time.Since(before.at) >= maxLineInterval
	if p.text == before.text && p.check == before.check && !repeats {
		return
	}
	r.at = time.Now()
	r.printed[p.name] = printedPart{p.text, p.check, r.at}
	text := strings.TrimPrefix(p.name+" "+p.text, " ")
	if !p.finished {
		text += countdown(r.began, r.latest, p.wait)
	}
	for _, line := range p.lines(text) {
		fmt.Fprintf(r.out, "%s %s: %s\n", r.at.Format(time.RFC3339), r.name, line)
	}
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
