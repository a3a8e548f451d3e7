package cli

import (
	"fmt"
	"io"
	"os"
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

// reporter prints progress. On a terminal it redraws one line. Otherwise it prints a timestamped
// line on each change, at most once a second, and repeats it every 30 seconds.
type reporter struct {
	out  io.Writer
	name string
	live bool

	mu      sync.Mutex
	shown   string
	printed string // the last text printed, when not on a terminal
	at      time.Time
	timer   *time.Timer
}

func newReporter(out io.Writer, name string) *reporter {
	return &reporter{out: out, name: name, live: isTerminal(out)}
}

func (r *reporter) report(p step) {
	r.mu.Lock()
	defer r.mu.Unlock()
	text := escape.Line(p.text)
	if text == r.shown {
		return
	}
	r.shown = text
	if r.live {
		line := []rune(r.name + bar(p.done, p.all) + " " + text)
		// Truncate: a wrapped line cannot be redrawn.
		fmt.Fprintf(r.out, "\r\x1b[K%s", string(line[:min(len(line), width(r.out)-1)]))
		return
	}
	if remaining := minLineInterval - time.Since(r.at); remaining > 0 {
		r.printAfter(remaining)
		return
	}
	r.print()
}

// print writes a line and schedules its repetition. The caller holds r.mu.
func (r *reporter) print() {
	r.printed, r.at = r.shown, time.Now()
	fmt.Fprintf(r.out, "%s %s: %s\n", r.at.Format(time.RFC3339), r.name, r.shown)
	r.printAfter(maxLineInterval)
}

func (r *reporter) printAfter(d time.Duration) {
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

// end finishes the report: nothing is written after it.
func (r *reporter) end() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.timer != nil {
		r.timer.Stop()
		r.timer = nil
	}
	switch {
	case r.live && r.shown != "":
		fmt.Fprintln(r.out)
	case !r.live && r.printed != r.shown:
		fmt.Fprintf(r.out, "%s %s: %s\n", time.Now().Format(time.RFC3339), r.name, r.shown)
	}
}

func bar(done, all int) string {
	if all <= 0 {
		return ""
	}
	full := min(barWidth*done/all, barWidth)
	return " [" + strings.Repeat("=", full) + strings.Repeat(" ", barWidth-full) + "]"
}

// width returns the number of terminal columns.
func width(w io.Writer) int {
	if f, ok := w.(*os.File); ok {
		if columns, _, err := term.GetSize(int(f.Fd())); err == nil && columns > 0 {
			return columns
		}
	}
	const defaultWidth = 80
	return defaultWidth
}
