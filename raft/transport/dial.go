package transport

import (
	"context"
	"errors"
	"time"

	"skep/internal/sys/backoff"
)

// attempt is the result of one connection attempt.
type attempt struct {
	number int
	link   *link
	err    error
}

// dialer is the state of one connect call.
type dialer struct {
	*member
	results      chan attempt
	resolved     chan string
	next         *time.Timer                     // starts the next attempt
	started      time.Time                       // start of the last attempt
	retry        backoff.Backoff                 // after a failed attempt
	race         backoff.Backoff                 // while an attempt hangs
	stops        map[int]context.CancelCauseFunc // attempts in progress
	cancelLookup context.CancelFunc              // cancels the address lookup in progress, if any
	firstTry     int                             // value of tries when the address list last changed
	tries        int
	logged       bool // the failure has been logged
}

// connect retries until it has a link. It returns nil if ctx is done first.
func (p *member) connect(ctx context.Context) (won *link) {
	c := dialer{
		member: p, results: make(chan attempt), resolved: make(chan string),
		next: time.NewTimer(0), stops: map[int]context.CancelCauseFunc{},
		retry: newBackoff(minRetry, maxRetry), race: newBackoff(raceAfter, raceAfter),
	}
	defer c.close()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-c.moved:
			c.firstTry = c.tries
			c.startAttempt(ctx)
		case addr := <-c.hints:
			c.tryHint(ctx, addr)
		case <-c.queue.wake:
			if len(c.stops) == 0 && time.Since(c.started) >= minRetry {
				c.startAttempt(ctx)
			}
		case <-c.next.C:
			if len(c.stops) > 0 {
				c.lookUp(ctx)
				c.failed(nil) // the queued messages are stale
			}
			c.startAttempt(ctx)
		case addr := <-c.resolved:
			c.cancelLookup()
			c.cancelLookup = nil
			c.tryHint(ctx, addr)
		case a := <-c.results:
			stop := c.stops[a.number]
			delete(c.stops, a.number)
			if a.err == nil {
				return a.link
			}
			stop(a.err)
			c.attemptFailed(ctx, a.err)
		}
	}
}

// close cancels the remaining attempts and lookups and waits for them.
func (c *dialer) close() {
	c.next.Stop()
	for _, stop := range c.stops {
		stop(errors.New("another attempt was faster"))
	}
	for range c.stops {
		if a := <-c.results; a.link != nil {
			a.link.close()
		}
	}
	if c.cancelLookup != nil {
		c.cancelLookup()
		<-c.resolved
	}
}

// tryHint starts an attempt at addr, unless that address is already known.
func (c *dialer) tryHint(ctx context.Context, addr string) {
	hint := learnedAddr{addr, *c.addr.Load()}
	if addr == "" || addr == hint.recorded || addr == c.t.cfg.Addr || hint == c.learned {
		return
	}
	c.learned = hint
	c.firstTry = c.tries
	c.startAttempt(ctx)
}

func (c *dialer) startAttempt(ctx context.Context) {
	recorded := *c.addr.Load()
	addrs := c.addresses()
	addr := addrs[(c.tries-c.firstTry)%len(addrs)]
	c.tries++
	number := c.tries
	c.started = time.Now()
	c.next.Reset(c.race.Next())
	ctx, stop := context.WithCancelCause(ctx)
	c.stops[number] = stop
	go func() {
		l, err := c.t.open(ctx, stop, c.member, addr)
		if l != nil {
			l.recorded = recorded
		}
		c.results <- attempt{number, l, err}
	}()
}

// attemptFailed reports the failure and schedules the next attempt.
func (c *dialer) attemptFailed(ctx context.Context, err error) {
	if ctx.Err() != nil {
		return
	}
	if !c.logged {
		c.logged = true
		c.t.cfg.Log.Warn("cannot reach a manager; retrying", "node.id", c.nodeID, "addr", *c.addr.Load(), "error", err)
	}
	c.failed(err)
	c.lookUp(ctx)
	if len(c.stops) == 0 {
		c.next.Reset(c.retry.Next())
	}
}

// lookUp asks the other members for this peer's address, in the background.
func (c *dialer) lookUp(ctx context.Context) {
	if c.cancelLookup != nil {
		return
	}
	ctx, c.cancelLookup = context.WithTimeout(ctx, resolveTimeout)
	go func() { c.resolved <- c.t.resolve(ctx, c.id) }()
}

func newBackoff(initial, limit time.Duration) backoff.Backoff {
	return backoff.Backoff{Initial: initial, Max: limit, Jitter: 0.5}
}
