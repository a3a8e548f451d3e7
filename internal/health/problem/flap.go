package problem

import "time"

const (
	// Times is how often a condition must begin to count as flapping.
	Times = 3
	// Calm is how long a condition must stay as it is, present or not, for its earlier changes to be forgotten.
	Calm = 10 * time.Minute
)

// History is the recent past of one condition. The zero value has always been absent.
type History struct {
	Present bool
	// Since is when Present last changed.
	Since time.Time
	// Count is how often the condition has begun since it was last calm.
	Count int
}

// Observe records whether the condition is present now.
func (h *History) Observe(present bool, now time.Time) {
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

// IsCalm reports whether the condition has not changed for [Calm].
func (h History) IsCalm(now time.Time) bool { return now.Sub(h.Since) >= Calm }

// Flaps reports whether the condition comes and goes.
func (h History) Flaps(now time.Time) bool { return h.Count >= Times && !h.IsCalm(now) }
