package state

import (
	"time"

	"skep/api"
)

// Order returns the position of t among the tasks of its slot. That is its creation time, unless the
// clock had been set back and an older task has a later one. It is not a time to measure from.
func Order(t *api.Task) time.Time {
	created := t.GetMeta().GetCreatedAt().AsTime()
	if order := parseTime(label(t, OrderLabel)); order.After(created) {
		return order
	}
	return created
}

// SetOrder records the position that [Order] reads.
func SetOrder(t *api.Task, order time.Time) { setLabel(t, OrderLabel, formatTime(order)) }
