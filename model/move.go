package model

import (
	"maps"
	"strconv"
	"strings"
	"time"

	"skep/api"
)

// MinAvailableLabel is the service label that sets how many replicas a drain or rebalance must leave
// running: a number such as "2", or a percentage such as "50%", which is rounded up.
const MinAvailableLabel = "skep.disruption.min-available"

// MoveDeadlineLabel is the service label that limits how long a drain or rebalance may take to move
// the service's tasks, such as "30m".
const MoveDeadlineLabel = "skep.disruption.deadline"

// DefaultMoveDeadline applies when MoveDeadlineLabel is not set.
const DefaultMoveDeadline = 10 * time.Minute

// MoveLabel is the task label that stores a [Move]: the deadline in RFC 3339 format, followed by the
// target if there is one. A task keeps it after it has been stopped.
const MoveLabel = "skep.move"

// MoveCancelledLabel is the task label that records why a rebalance left the task on its node.
const MoveCancelledLabel = "skep.move.cancelled"

// Move is the request that a running task leave its node.
type Move struct {
	// Deadline is when a drain stops the task regardless of its service's limits, and when a rebalance
	// gives up. It is zero for a forced drain.
	Deadline time.Time
	// Target is the ID of the node that a rebalance chose. It is empty for a drain.
	Target string
}

// Moving reports whether t has MoveLabel.
func Moving(t *api.Task) bool { return t.GetAnnotations().GetLabels()[MoveLabel] != "" }

// MoveOf returns the move stored on t, and false if there is none.
func MoveOf(t *api.Task) (Move, bool) {
	if !Moving(t) {
		return Move{}, false
	}
	text, target, _ := strings.Cut(t.GetAnnotations().GetLabels()[MoveLabel], " ")
	deadline, err := time.Parse(time.RFC3339Nano, text)
	return Move{Deadline: deadline, Target: target}, err == nil
}

// WithMove returns a copy of t that stores m.
func WithMove(t *api.Task, m Move) *api.Task {
	t = WithoutMove(t, "")
	t.Annotations.Labels[MoveLabel] = strings.TrimSpace(m.Deadline.UTC().Format(time.RFC3339Nano) + " " + m.Target)
	return t
}

// WithoutMove returns a copy of t that stores no move. It records the reason unless that is empty.
func WithoutMove(t *api.Task, reason string) *api.Task {
	labels := map[string]string{}
	maps.Copy(labels, t.GetAnnotations().GetLabels())
	delete(labels, MoveLabel)
	delete(labels, MoveCancelledLabel)
	if reason != "" {
		labels[MoveCancelledLabel] = reason
	}
	t = Shallow(t)
	t.Annotations = &api.Annotations{Name: t.GetAnnotations().GetName(), Labels: labels, Indices: t.GetAnnotations().GetIndices()}
	return t
}

// MoveDeadline returns the value of MoveDeadlineLabel or the default.
func MoveDeadline(s *api.Service) time.Duration {
	if d, err := time.ParseDuration(s.GetSpec().GetAnnotations().GetLabels()[MoveDeadlineLabel]); err == nil && d > 0 {
		return d
	}
	return DefaultMoveDeadline
}

// MinAvailable returns how many of a service's replicas a move must leave running. It is 0 if
// MinAvailableLabel is not set.
func MinAvailable(s *api.Service, replicas uint64) uint64 {
	n, percent, _ := parseMinAvailable(s.GetSpec().GetAnnotations().GetLabels()[MinAvailableLabel])
	if percent {
		return (replicas*n + 99) / 100
	}
	return n
}

func parseMinAvailable(text string) (n uint64, percent, ok bool) {
	text, percent = strings.CutSuffix(text, "%")
	n, err := strconv.ParseUint(text, 10, 32)
	if err != nil || percent && n > 100 {
		return 0, false, false
	}
	return n, percent, true
}

func checkMinAvailable(labels map[string]string) error {
	text, given := labels[MinAvailableLabel]
	if _, _, ok := parseMinAvailable(text); given && !ok {
		return Errorf(Invalid, "label %s is %.80q: must be a number of replicas such as 2, or a percentage from 0%% to 100%%", MinAvailableLabel, text)
	}
	return nil
}

// MoveRules returns the update config that moves follow, with defaults filled in. Unlike
// [UpdateRules], it does not change during a rollback.
func MoveRules(s *api.Service) *api.UpdateConfig { return updateWithDefaults(s.GetSpec().GetUpdate()) }
