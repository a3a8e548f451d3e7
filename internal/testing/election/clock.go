package election

import (
	"sync"
	"time"

	"skep/model"
)

const (
	// Tick is the default raft tick.
	Tick = 80 * time.Millisecond
	// Timeout is the default election timeout.
	Timeout = model.ElectionTicks * Tick
	// maxSplits is the number of split votes that one wait excludes, so that a group that never elects a
	// leader fails its test. Two members draw the same timeout once in ten rounds.
	maxSplits = 10
)

// Round returns the longest time that a member waits before it campaigns.
func Round(timeout time.Duration) time.Duration { return 2 * timeout }

// Clock measures time, excluding what split votes cost. It stops when a term gets a second candidate,
// and resumes with the next term or leader, or after one Round. The zero value is ready for use.
type Clock struct {
	mu        sync.Mutex
	term      uint64
	candidate string // the first candidate of term; empty once the vote is split or won
	splits    []split
}

type split struct{ from, until time.Time }

// Campaign records that a candidate with the given election timeout has requested votes.
func (c *Clock) Campaign(term uint64, candidate string, timeout time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if term != c.term {
		c.resume()
		c.term, c.candidate = term, candidate
		return
	}
	if c.candidate != "" && c.candidate != candidate {
		now := time.Now()
		c.splits = append(c.splits, split{now, now.Add(Round(timeout))})
		c.candidate = ""
	}
}

// Elected records that term has a leader.
func (c *Clock) Elected(term uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if term == c.term {
		c.resume()
		c.candidate = ""
	}
}

func (c *Clock) resume() {
	if n := len(c.splits); n > 0 && time.Until(c.splits[n-1].until) > 0 {
		c.splits[n-1].until = time.Now()
	}
}

// Since returns the time for which the clock has run since begun.
func (c *Clock) Since(begun time.Time) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	elapsed := time.Since(begun)
	var stopped time.Duration
	for _, s := range c.splits[max(0, len(c.splits)-maxSplits):] {
		from := max(s.from.Sub(begun), 0)
		until := min(s.until.Sub(begun), elapsed)
		stopped += max(until-from, 0)
	}
	return elapsed - stopped
}
