package cli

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
	// omitsLast makes end drop a change that is not due yet.
	omitsLast bool

	mu      sync.Mutex
	latest  step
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

func (r *lineReporter) report(s step) {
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
	for _, p := range s.parts {
		before, mentioned := r.printed[p.name]
		neverUnfinished := p.finished && !mentioned
		newlyFinished := p.finished && !before.finished
		if neverUnfinished || p.brief || digests && !newlyFinished {
			continue
		}
		r.printIfDue(p)
	}
	switch {
	case s.text == "":
	case !digests || s.reached:
		r.printIfDue(part{text: s.text, wait: s.wait, finished: s.reached || len(s.unfinished()) > 0})
	case time.Since(r.at) >= maxLineInterval:
		r.printDigest()
	}
}

func (r *lineReporter) printIfDue(p part) {
	before := r.printed[p.name]
	repeats := !p.finished && time.Since(before.at) >= maxLineInterval
	// The output of a check often has a time in it, so later ones wait for the repetition.
	firstCheck := p.check != "" && before.check == ""
	if p.text == before.text && !firstCheck && !repeats {
		return
	}
	text := strings.TrimPrefix(p.name+" "+p.text, " ")
	// A part often gets a deadline of its own in its next state, so it shows the timeout only once it is stuck.
	showsLimit := p.name == "" || p.text == before.text || time.Until(p.deadline) > 0
	if !p.finished && showsLimit {
		text += countdown(r.began, r.latest, p.wait)
	}
	r.write(p.lines(text))
	r.printed[p.name] = printedPart{text: p.text, check: p.check, finished: p.finished, at: r.at}
}

// printDigest prints one line with the summary, the names of the unfinished parts, and the state of the first.
func (r *lineReporter) printDigest() {
	text, limit := r.latest.text, r.latest.wait
	if parts := r.latest.unfinished(); len(parts) > 0 {
		names := firstFew(parts, func(p part) string { return p.name })
		text, limit = fmt.Sprintf("%s; waiting for %s; %s %s", text, names, parts[0].name, parts[0].text), parts[0].wait
	}
	if len(text) > maxDigestLen {
		text = strings.ToValidUTF8(text[:maxDigestLen], "") + "…"
	}
	r.write(wait{}.lines(text + countdown(r.began, r.latest, limit)))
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

func (r *lineReporter) end() {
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
