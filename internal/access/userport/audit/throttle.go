package audit

import (
	"maps"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

const (
	// A manager records denialBurst denials of a user at once, and then one per denialInterval.
	denialBurst, denialInterval = 20, time.Minute
	// These apply likewise to the identical accesses of a user.
	accessBurst, accessInterval = 3, 10 * time.Minute
	// omittedMemory is how long a throttle keeps a count that no later entry has reported.
	omittedMemory = 24 * time.Hour
)

// throttle limits the rate of entries per key: burst at once, and then one per interval.
type throttle struct {
	burst    int
	interval time.Duration

	mu   sync.Mutex
	keys map[string]*allowance
}

type allowance struct {
	limiter *rate.Limiter
	omitted uint32
	last    time.Time
}

// admit reports whether to record an entry and, if so, how many were left out since the last one.
func (t *throttle) admit(key string, now time.Time) (omitted uint32, admitted bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.keys[key]
	if a == nil {
		if t.keys == nil {
			t.keys = map[string]*allowance{}
		}
		maps.DeleteFunc(t.keys, func(_ string, a *allowance) bool {
			return a.omitted == 0 && a.limiter.TokensAt(now) >= float64(t.burst) || now.Sub(a.last) > omittedMemory
		})
		a = &allowance{limiter: rate.NewLimiter(rate.Every(t.interval), t.burst)}
		t.keys[key] = a
	}
	a.last = now
	if !a.limiter.AllowN(now, 1) {
		a.omitted++
		return 0, false
	}
	omitted, a.omitted = a.omitted, 0
	return omitted, true
}
