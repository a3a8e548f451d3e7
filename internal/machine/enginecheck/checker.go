package enginecheck

import (
	"context"
	"sync"
	"time"

	"skep/internal/engine/localengine"
)

// interval is the shortest time between two examinations.
const interval = 10 * time.Second

// verdict is the result of examining one assumption.
type verdict int

const (
	// undecided means that the engine has nothing to judge by, or that swarmd may not read it.
	undecided verdict = iota
	holds
	fails
)

func verdictOf(isMet bool) verdict {
	if isMet {
		return holds
	}
	return fails
}

// Checker remembers the verdicts on one engine. The zero value is ready for use.
type Checker struct {
	// busy is held during an examination, and guards the other fields. Nobody waits for it.
	busy     sync.Mutex
	version  string
	verdicts map[localengine.Assumption]verdict
	// examined is the listing of the last examination.
	examined   *localengine.Listing
	examinedAt time.Time
}

// Examine records in e.Assumptions what the listing of a paired engine shows, if an examination is due.
func (c *Checker) Examine(ctx context.Context, e *localengine.Engine, l *localengine.Listing) {
	if !c.busy.TryLock() {
		return
	}
	defer c.busy.Unlock()
	if c.verdicts == nil || c.version != l.Info.ServerVersion {
		c.version, c.verdicts = l.Info.ServerVersion, map[localengine.Assumption]verdict{}
	} else if time.Since(c.examinedAt) < interval {
		return
	}
	for _, check := range checks() {
		previous := c.verdicts[check.assumption]
		staysUndecided := previous == undecided && l == c.examined
		if previous == holds || staysUndecided {
			continue
		}
		latest := check.examine(ctx, e, l)
		c.verdicts[check.assumption] = latest
		failedTwice := previous == fails && latest == fails
		e.Assumptions.Record(check.assumption, !failedTwice)
	}
	c.examined, c.examinedAt = l, time.Now()
}
