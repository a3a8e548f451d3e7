package model

import (
	"cmp"
	"time"

	"skep/api"
	"skep/internal/state"
)

// DefaultMoveDeadline applies when state.MoveDeadlineLabel is not set.
const DefaultMoveDeadline = 10 * time.Minute

// Move is the request that a running task leave its node.
type Move struct {
	// Deadline is when a drain stops the task regardless of its service's limits, and when a rebalance
	// gives up. It is zero for a forced drain.
	Deadline time.Time
	// Target is the ID of the node that a rebalance chose. It is empty for a drain.
	Target string
}

// MoveOf returns the move stored on t, and false if there is none.
func MoveOf(t *api.Task) (Move, bool) {
	m, ok := state.MoveOf(t)
	return Move(m), ok
}

// WithMove returns a copy of t that stores m.
func WithMove(t *api.Task, m Move) *api.Task {
	t = Shallow(t)
	state.SetMove(t, state.Move(m))
	return t
}

// WithoutMove returns a copy of t that stores no move. It records the reason unless that is empty.
func WithoutMove(t *api.Task, reason string) *api.Task {
	t = Shallow(t)
	state.SetMoveCancelled(t, reason)
	return t
}

// MoveDeadline returns the value of state.MoveDeadlineLabel or the default.
func MoveDeadline(s *api.Service) time.Duration {
	return cmp.Or(state.MoveDeadline(s.GetSpec()), DefaultMoveDeadline)
}

// MinAvailable returns how many of a service's replicas a move must leave running. It is 0 if
// state.MinAvailableLabel is not set.
func MinAvailable(s *api.Service, replicas uint64) uint64 {
	return state.MinAvailable(s.GetSpec(), replicas)
}

// MoveRules returns the update config that moves follow, with defaults filled in. Unlike
// [UpdateRules], it does not change during a rollback.
func MoveRules(s *api.Service) *api.UpdateConfig { return updateWithDefaults(s.GetSpec().GetUpdate()) }
