package dashboard

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/status"

	"skep/api/skep"
)

const (
	// pollInterval is the pause between two requests of one open page to the nodes.
	pollInterval = 2 * time.Second
	// pollTimeout exceeds the time that a manager gives a silent node.
	pollTimeout = 15 * time.Second
)

// polls holds what one open page has asked the nodes. They answer in the background, so that a silent
// node delays only its own figures.
type polls struct {
	// running waits for the requests, which end with the page's context.
	running  sync.WaitGroup
	usage    poll[*skep.StatsResponse]
	machines poll[*skep.StatsResponse]
	disks    poll[*skep.ListDisksResponse]
	check    poll[printedCheck]
	network  poll[*skep.CheckNetworkResponse]
	health   keptHealth
}

type poll[T any] struct {
	busy atomic.Bool
	last atomic.Pointer[answer[T]]
}

// answer is a response, or the reason why there is none.
type answer[T any] struct {
	response T
	absence  string
}

// latest returns the last answer without waiting, and starts another request if one is due.
func (p *poll[T]) latest(r request, ask func(context.Context) (T, error)) answer[T] {
	if !r.hasLeader() {
		p.last.Store(nil)
		return answer[T]{absence: "not measured without a leader"}
	}
	if p.busy.CompareAndSwap(false, true) {
		r.polls.running.Go(func() {
			defer p.busy.Store(false)
			ctx, cancel := context.WithTimeout(r.Context(), pollTimeout)
			defer cancel()
			if response, err := ask(ctx); err != nil {
				p.last.Store(&answer[T]{absence: "not measured: " + redactor{}.message(status.Convert(err).Message())})
			} else {
				p.last.Store(&answer[T]{response: response})
			}
			select {
			case <-time.After(pollInterval):
			case <-r.Context().Done():
			}
		})
	}
	if last := p.last.Load(); last != nil {
		return *last
	}
	return answer[T]{absence: "measuring…"}
}
