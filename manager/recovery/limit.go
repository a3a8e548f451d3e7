package recovery

import (
	"maps"
	"net"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

const (
	// burst is large because many nodes behind one address may recover together.
	burst = 100
	// refillInterval is the sustained interval between requests from one host.
	refillInterval = 200 * time.Millisecond
	// maxHosts bounds memory. Further hosts share one limiter.
	maxHosts = 4096
)

// hostLimiter rate-limits requests per source host.
type hostLimiter struct {
	mu     sync.Mutex
	byHost map[string]*rate.Limiter
}

// allow reports whether a request from addr, a host:port, may proceed.
func (l *hostLimiter) allow(addr string, now time.Time) bool {
	host := hostOf(addr)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byHost == nil {
		l.byHost = map[string]*rate.Limiter{}
	}
	if l.byHost[host] == nil && len(l.byHost) >= maxHosts {
		maps.DeleteFunc(l.byHost, func(_ string, r *rate.Limiter) bool { return r.TokensAt(now) >= burst })
		if len(l.byHost) >= maxHosts {
			host = ""
		}
	}
	if l.byHost[host] == nil {
		l.byHost[host] = rate.NewLimiter(rate.Every(refillInterval), burst)
	}
	return l.byHost[host].AllowN(now, 1)
}

func hostOf(addr string) string {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return addr
	}
	return host
}
