package sitechecknode

import (
	"context"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/internal/sites/verdict"
	"skep/internal/state"
)

// recheckTime replaces the timeout once a site has missed that. The leader asks again, and gets the late answer then.
const recheckTime = time.Second

// Client sends the requests of a node. The zero value is ready for use.
//
// A request that judges a new task is not abandoned, because it may be queued behind visitors. Nor is it the only one,
// because a program that boots may never answer its first connection.
type Client struct {
	mu      sync.Mutex
	open    map[question]*series
	sending sync.WaitGroup
}

// question identifies the requests whose answers can replace each other.
type question struct{ receiver, judged, host, path string }

// series holds the requests for a question. It ends with a prompt answer, or when the leader no longer asks.
type series struct {
	// attempts are in the order in which they were sent.
	attempts []*attempt
	unused   *time.Timer
}

type attempt struct {
	sentAt time.Time
	cancel context.CancelFunc
	// answer is set before done is closed.
	answer *skep.SiteAnswer
	done   chan struct{}
}

func (a *attempt) ended() bool {
	select {
	case <-a.done:
		return true
	default:
		return false
	}
}

// askPatiently returns the answer to a recent request if that comes in time, or else the newest late response.
func (c *Client) askPatiently(ctx context.Context, dial Dial, r *skep.NodeRequestSites, request *skep.SiteRequest) *skep.SiteAnswer {
	q := question{r.GetProxyTaskId(), request.GetJudgedTaskId(), request.GetHost(), request.GetPath()}
	send := func(ctx context.Context) *skep.SiteAnswer { return tryEntryPoints(ctx, dial, request) }
	newest, wait := c.join(ctx, q, r.GetTimeout().AsDuration(), send)
	select {
	case <-newest.done:
		c.end(q)
		return proto.CloneOf(newest.answer)
	case <-time.After(wait):
	case <-ctx.Done():
	}
	return c.lateAnswer(q)
}

// join returns the newest attempt for q, and how long to wait for it. It makes one unless a recent one is open.
func (c *Client) join(ctx context.Context, q question, timeout time.Duration, send func(context.Context) *skep.SiteAnswer) (*attempt, time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s, wait := c.open[q], recheckTime
	if s == nil {
		s, wait = &series{unused: time.AfterFunc(verdict.ErrorLimit, func() { c.end(q) })}, timeout
		if c.open == nil {
			c.open = map[question]*series{}
		}
		c.open[q] = s
	}
	s.unused.Reset(verdict.ErrorLimit + wait)
	if n := len(s.attempts); n > 0 {
		if last := s.attempts[n-1]; !last.ended() && time.Since(last.sentAt) < timeout {
			return last, wait
		}
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), state.DefaultStartPeriod)
	a := &attempt{sentAt: time.Now(), cancel: cancel, done: make(chan struct{})}
	s.attempts = append(s.attempts, a)
	c.sending.Go(func() {
		defer close(a.done)
		defer cancel()
		a.answer = send(ctx)
	})
	return a, wait
}

// lateAnswer returns the response to the newest request that has one, or else a timeout.
func (c *Client) lateAnswer(q question) *skep.SiteAnswer {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s := c.open[q]; s != nil {
		for _, a := range slices.Backward(s.attempts) {
			if a.ended() && verdict.Responded(a.answer) {
				return proto.CloneOf(a.answer)
			}
		}
	}
	return &skep.SiteAnswer{Fault: skep.SiteFault_SITE_FAULT_TIMEOUT}
}

func (c *Client) end(q question) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s := c.open[q]; s != nil {
		s.stop()
		delete(c.open, q)
	}
}

func (s *series) stop() {
	s.unused.Stop()
	for _, a := range s.attempts {
		a.cancel()
	}
}

// Close abandons the open requests, and waits for their end. No call of Request may be running.
func (c *Client) Close() {
	c.mu.Lock()
	for _, s := range c.open {
		s.stop()
	}
	clear(c.open)
	c.mu.Unlock()
	c.sending.Wait()
}
