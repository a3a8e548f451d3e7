package audit

import (
	"maps"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

// A manager records denialBurst denials of a user at once, and then one per denialInterval.
const (
	denialBurst    = 20
	denialInterval = time.Minute
)

// throttle limits the rate of each user's denials. The zero value is usable.
type throttle struct {
	mu    sync.Mutex
	users map[string]*allowance
}

type allowance struct {
	limiter *rate.Limiter
	omitted uint32
}

// admit reports whether to record a denial and, if so, how many were left out since the last one.
func (t *throttle) admit(user string, now time.Time) (omitted uint32, admitted bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.users[user]
	if a == nil {
		if t.users == nil {
			t.users = map[string]*allowance{}
		}
		maps.DeleteFunc(t.users, func(_ string, a *allowance) bool {
			return a.omitted == 0 && a.limiter.TokensAt(now) >= denialBurst
		})
		a = &allowance{limiter: rate.NewLimiter(rate.Every(denialInterval), denialBurst)}
		t.users[user] = a
	}
	if !a.limiter.AllowN(now, 1) {
		a.omitted++
		return 0, false
	}
	omitted, a.omitted = a.omitted, 0
	return omitted, true
}
