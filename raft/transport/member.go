package transport

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
)

const (
	// Failed connections back off from minRetry to maxRetry. A queued message cuts the
	// delay to minRetry.
	minRetry = 100 * time.Millisecond
	maxRetry = time.Second
	// A hanging attempt is canceled after connectTimeout. A parallel attempt starts after
	// raceAfter, in case packets were lost.
	raceAfter      = 700 * time.Millisecond
	connectTimeout = 5 * time.Second
	resolveTimeout = time.Second
	// exitPoll is the interval for probing a process that appears to be exiting.
	exitPoll = 5 * time.Millisecond
)

// member is the sending state for one peer.
type member struct {
	t      *Transport
	id     uint64
	nodeID string
	queue  *queue
	addr   atomic.Pointer[string]
	moved  chan struct{} // signaled when addr changes
	hints  chan string   // the latest unread address hint
	link   atomic.Pointer[link]
	// learned and lastWorking are owned by run's goroutine.
	learned learnedAddr
	// lastWorking is the address of the last link. The member may still be there after another address has been committed,
	// and does not say so again while its own stream stays open.
	lastWorking string

	snapshots *snapshots
}

// learnedAddr is an address from a hint. It is valid while the membership still has the
// address in recorded.
type learnedAddr struct{ addr, recorded string }

func newMember(t *Transport, m *api.RaftMember) *member {
	p := &member{t: t, id: m.GetRaftId(), nodeID: m.GetNodeId(), queue: newQueue(), moved: make(chan struct{}, 1), hints: make(chan string, 1), snapshots: newSnapshots()}
	p.addr.Store(new(m.GetAddr()))
	return p
}

func (p *member) setAddr(addr string) {
	if old := p.addr.Swap(&addr); *old == addr {
		return
	}
	select {
	case p.moved <- struct{}{}:
	default:
	}
}

// hint suggests an address for the member, replacing any unread hint.
func (p *member) hint(addr string) {
	for {
		select {
		case p.hints <- addr:
			return
		default:
		}
		select {
		case <-p.hints:
		default:
		}
	}
}

// addresses returns the addresses to try, most likely first.
func (p *member) addresses() []string {
	record := *p.addr.Load()
	addrs := []string{record}
	if p.learned.addr != "" && p.learned.addr != record && p.learned.recorded == record {
		addrs = []string{p.learned.addr, record}
	}
	for _, addr := range append([]string{p.lastWorking}, p.t.extraAddresses()...) {
		if addr != "" && !slices.Contains(addrs, addr) {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// run maintains the connection and sends messages until ctx is done.
func (p *member) run(ctx context.Context) {
	var helpers sync.WaitGroup
	defer helpers.Wait()
	helpers.Go(func() { p.runSnapshots(ctx) })
	for {
		l := p.connect(ctx)
		if l == nil {
			return
		}
		p.link.Store(l)
		p.lastWorking = l.addr
		p.t.cfg.Log.Info("connected to a manager", "node.id", p.nodeID, "addr", l.addr)
		p.t.cfg.Host.Told(p.id, l.had)
		p.t.cfg.Host.ReportReachable(p.id)
		err := p.serve(ctx, l)
		p.link.Store(nil)
		l.close()
		if ctx.Err() != nil {
			return
		}
		p.t.metrics.broken.Inc()
		p.t.cfg.Log.Warn("lost the connection to a manager; reconnecting", "node.id", p.nodeID, "addr", l.addr, "error", err)
		if !errors.Is(err, errMoved) {
			helpers.Go(func() {
				if p.t.isGone(ctx, l.addr) {
					p.t.cfg.Host.ReportGone(p.id)
				}
			})
		}
		p.failed(err)
	}
}

// failed drops the queue and reports the failure to the host.
func (p *member) failed(err error) {
	p.queue.drop()
	p.t.cfg.Host.ReportUnreachable(p.id)
	if isRemoved(err) {
		p.t.cfg.Host.Removed()
	}
}

// isRemoved reports whether a peer rejected this member as removed.
func isRemoved(err error) bool {
	s, ok := status.FromError(err)
	return ok && s.Code() == codes.NotFound && state.MemberRemoved(s.Message())
}

var errMoved = errors.New("the manager's address changed")

// serve sends queued messages until the connection breaks or ctx is done.
func (p *member) serve(ctx context.Context, l *link) error {
	if l.stock {
		return p.serveStock(ctx, l)
	}
	w := newWatchdog(p.t.timeout, func() {
		l.cancel(fmt.Errorf("no acknowledgement for %s", p.t.timeout()))
	})
	defer w.stop()
	ended := make(chan error, 1)
	go func() {
		for {
			r, err := l.stream.Recv()
			if err != nil {
				ended <- err
				close(ended)
				return
			}
			w.ack(r.GetAck())
			// Clear any earlier report, such as a queue overflow.
			p.t.cfg.Host.ReportReachable(p.id)
		}
	}()
	defer func() {
		l.cancel(errors.New("connection closed"))
		for range ended {
		}
	}()
	idle := time.NewTimer(checkInterval)
	defer idle.Stop()
	for {
		if addr := *p.addr.Load(); addr != l.addr && addr != l.recorded {
			return errMoved
		}
		if err := p.t.cfg.Admit(p.nodeID); err != nil {
			return err
		}
		request, bytes := p.batch()
		if request == nil {
			select {
			case <-p.queue.wake:
				continue
			case <-p.moved:
				continue
			case <-idle.C:
				request = &skep.MessagesRequest{}
			case err := <-ended:
				return l.explain(err)
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		idle.Reset(checkInterval)
		request.Ack = w.sending(bytes, bytes == 0)
		if l.stream.Send(request) != nil {
			return l.explain(<-ended)
		}
		p.t.metrics.sent.Add(float64(len(request.GetMessages())))
	}
}

// batch dequeues the next request and its approximate size, or returns nil.
func (p *member) batch() (*skep.MessagesRequest, int) {
	messages, hashes, bytes := p.queue.take()
	request := &skep.MessagesRequest{Messages: messages, Hashes: hashes}
	if p.queue.takeWatermarksChanged() {
		request.Had = p.t.cfg.Host.Had()
	}
	if len(messages)+len(hashes)+len(request.GetHad()) == 0 {
		return nil, 0
	}
	return request, bytes + len(request.GetHad())*watermarkBytes
}
