package problem

import "time"

const (
	// FlapCount is how often a condition must begin to count as flapping.
	FlapCount = 3
	// CalmPeriod is how long a condition must stay as it is, present or not, for its earlier changes to be forgotten.
	CalmPeriod = 10 * time.Minute
)

// FlapHistory is the recent past of one condition. The zero value has always been absent.
type FlapHistory struct {
	Present bool
	// Since is when Present last changed.
	Since time.Time
	// Count is how often the condition has begun since it was last calm.
	Count int
}

// Observe records whether the condition is present now.
func (h *FlapHistory) Observe(present bool, now time.Time) {
	if present == h.Present {
		return
	}
	if h.IsCalm(now) {
		h.Count = 0
	}
	if h.Present, h.Since = present, now; present {
		h.Count++
	}
}

// IsCalm reports whether the condition has not changed for [CalmPeriod].
func (h FlapHistory) IsCalm(now time.Time) bool { return now.Sub(h.Since) >= CalmPeriod }

// Flaps reports whether the condition comes and goes.
func (h FlapHistory) Flaps(now time.Time) bool { return h.Count >= FlapCount && !h.IsCalm(now) }
