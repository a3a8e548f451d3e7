package output

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"time"
)

const (
	// maxDetailBytes is how much a lineReporter prints before it changes to digests.
	maxDetailBytes = 8 << 10
	// maxDigestLen limits the text of a digest.
	maxDigestLen = 300
)

// lineReporter prints a timestamped line for each change, at most once in its interval. It repeats what is unfinished
// every 30 seconds. After maxDetailBytes, it prints only what has finished, and one digest of the rest every 30 seconds.
type lineReporter struct {
	out      io.Writer
	name     string
	began    time.Time
	interval time.Duration
	// omitsLast makes End drop a change that is not due yet.
	omitsLast bool

	mu      sync.Mutex
	latest  Step
	printed map[string]printedPart // by name, which is "" for the summary
	written int                    // in bytes
	at      time.Time
	timer   *time.Timer
}

type printedPart struct {
	text, check string
	finished    bool
	at          time.Time
}

func newLineReporter(out io.Writer, name string) *lineReporter {
	return &lineReporter{out: out, name: name, began: time.Now(), interval: minLineInterval, printed: map[string]printedPart{}}
}

func (r *lineReporter) Report(s Step) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.latest = s
	r.print()
}

// print writes what is due. It goes on by itself, because a poll may hang. The caller holds r.mu.
func (r *lineReporter) print() {
	if remaining := r.interval - time.Since(r.at); remaining > 0 {
		r.printAfter(remaining)
		return
	}
	r.printChanges()
	r.printAfter(r.interval)
}

func (r *lineReporter) printChanges() {
	s, digests := r.latest, r.written >= maxDetailBytes
	for _, p := range s.Parts {
		before, mentioned := r.printed[p.Name]
		neverUnfinished := p.Finished && !mentioned
		newlyFinished := p.Finished && !before.finished
		if neverUnfinished || p.Brief || digests && !newlyFinished {
			continue
		}
		r.printIfDue(p)
	}
	switch {
	case s.Text == "":
	case !digests || s.Reached:
		r.printIfDue(Part{Text: s.Text, Wait: s.Wait, Finished: s.Reached || len(s.unfinished()) > 0})
	case time.Since(r.at) >= maxLineInterval:
		r.printDigest()
	}
}

func (r *lineReporter) printIfDue(p Part) {
	before := r.printed[p.Name]
	repeats := !p.Finished && time.Since(before.at) >= maxLineInterval
	// The output of a check often has a time in it, so later ones wait for the repetition.
	firstCheck := p.Check != "" && before.check == ""
	if p.Text == before.text && !firstCheck && !repeats {
		return
	}
	text := strings.TrimPrefix(p.Name+" "+p.Text, " ")
	// A part often gets a deadline of its own in its next state, so it shows the timeout only once it is stuck.
	showsLimit := p.Name == "" || p.Text == before.text || time.Until(p.deadline) > 0
	if !p.Finished && showsLimit {
		text += countdown(r.began, r.latest, p.Wait)
	}
	r.write(p.lines(text))
	r.printed[p.Name] = printedPart{text: p.Text, check: p.Check, finished: p.Finished, at: r.at}
}

// printDigest prints one line with the summary, the names of the unfinished parts, and the state of the first.
func (r *lineReporter) printDigest() {
	text, limit := r.latest.Text, r.latest.Wait
	if parts := r.latest.unfinished(); len(parts) > 0 {
		names := FirstFew(parts, func(p Part) string { return p.Name })
		text, limit = fmt.Sprintf("%s; waiting for %s; %s %s", text, names, parts[0].Name, parts[0].Text), parts[0].Wait
	}
	if len(text) > maxDigestLen {
		text = strings.ToValidUTF8(text[:maxDigestLen], "") + "…"
	}
	r.write(Wait{}.lines(text + countdown(r.began, r.latest, limit)))
}

func (r *lineReporter) write(lines []string) {
	r.at = time.Now()
	for _, line := range lines {
		line = fmt.Sprintf("%s %s: %s\n", r.at.Format(time.RFC3339), r.name, line)
		r.written += len(line)
		fmt.Fprint(r.out, line)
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

func (r *lineReporter) End() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.timer != nil {
		r.timer.Stop()
		r.timer = nil
	}
	if !r.omitsLast {
		r.printChanges()
	}
}
