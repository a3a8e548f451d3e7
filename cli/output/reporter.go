package output

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"skep/internal/sys/escape"
)

const (
	// Bounds on the time between progress lines when the output is not a terminal.
	minLineInterval      = time.Second
	maxLineInterval      = 30 * time.Second
	transferLineInterval = 10 * time.Second
	barWidth             = 30
	// countdownAfter is how long a report runs before it shows the time that is left.
	countdownAfter = 3 * time.Second
	// A timeout beyond maxCountdown stands for a wait without a limit.
	maxCountdown = 30 * 24 * time.Hour
)

// Reporter prints the progress of an operation.
type Reporter interface {
	Report(Step)
	// End finishes a report. Nothing is written until the next call of Report.
	End()
}

// NewReporter returns a reporter that redraws its report on a terminal, and otherwise prints timestamped lines. name prefixes
// the report.
func NewReporter(out io.Writer, name string) Reporter {
	if IsTerminal(out) {
		return &screenReporter{out: out, name: name, began: time.Now(), size: func() (int, int) { return terminalSize(out) }}
	}
	return newLineReporter(out, name)
}

// NewTransferReporter is for a count of bytes, which changes all the time. The caller prints the result.
func NewTransferReporter(out io.Writer, name string) Reporter {
	if IsTerminal(out) {
		return NewReporter(out, name)
	}
	r := newLineReporter(out, name)
	r.interval, r.omitsLast = transferLineInterval, true
	return r
}

// ReportWhile runs work, and reports s if that takes a while.
func ReportWhile(r Reporter, s Step, work func()) {
	defer r.End()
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
			r.Report(s)
		}
	}
}

// countdown returns a clause with the first limit that a wait of s reaches, or "". The timeout is left out while
// a part has an earlier deadline, which is shown with that part.
func countdown(began time.Time, s Step, w Wait) string {
	own, whole := time.Until(w.deadline).Round(time.Second), time.Until(s.Timeout).Round(time.Second)
	endsEarlier := func(p Part) bool { return time.Until(p.deadline) > 0 && p.deadline.Before(s.Timeout) }
	switch {
	case s.Reached || time.Since(began) < countdownAfter:
		return ""
	case own > 0 && (own < whole || whole <= 0):
		return "; giving up in " + own.String()
	case whole > 0 && whole < maxCountdown && !slices.ContainsFunc(s.unfinished(), endsEarlier):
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

func (r *screenReporter) Report(s Step) {
	if s.Text == "" {
		return
	}
	r.summary = r.name + bar(s.Done, s.All) + " " + s.Text
	summary, parts := r.summary, s.unfinished()
	r.stoppedShort = s.Reached && len(parts) > 0
	timeout := countdown(r.began, s, s.Wait)
	summary += timeout
	// A line that the terminal wraps, or that has scrolled off the screen, cannot be redrawn.
	columns, rows := r.size()
	room := max(rows-1, 2)
	lines := wrapLines(columns-1, s.lines(summary)...)
	for i, p := range parts {
		text := "  " + p.Name + " " + p.Text
		if own := countdown(r.began, s, p.Wait); own != timeout {
			text += own
		}
		next := wrapLines(columns-1, p.lines(text)...)
		if forRest := min(len(parts)-1-i, 1); len(lines)+len(next)+forRest > room {
			lines = append(lines, fmt.Sprintf("  and %d more", len(parts)-i))
			break
		}
		lines = append(lines, next...)
	}
	r.draw(lines[:min(len(lines), room)])
}

// End leaves only the summary on the screen, unless its bar would stay unfinished.
func (r *screenReporter) End() {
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

func bar(done, all int) string {
	if all <= 0 {
		return ""
	}
	full := min(barWidth*done/all, barWidth)
	return " [" + strings.Repeat("=", full) + strings.Repeat(" ", barWidth-full) + "]"
}
