package caserver

import (
	"net"
	"sync"

	"skep/model"
)

// defaultMaxWaiting is high because many nodes may join from behind one NAT address.
const defaultMaxWaiting = 1024

// waitLimiter limits concurrent requests per IP address.
type waitLimiter struct {
	limit  int
	mu     sync.Mutex
	byHost map[string]int // never holds a zero
}

// enter counts a request from addr ("host:port") until done is called. It returns Exhausted
// at the limit.
func (w *waitLimiter) enter(addr string) (done func(), err error) {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		host = addr
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.byHost[host] >= w.limit {
		return nil, model.Errorf(model.Exhausted, "certificate status: %d anonymous requests from %s are already waiting: try again later", w.limit, host)
	}
	w.byHost[host]++
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.byHost[host]--; w.byHost[host] == 0 {
			delete(w.byHost, host)
		}
	}, nil
}
