package coverage

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"skep/api/skep"
	"skep/model"
	"skep/store"
)

// JointPause is the data that a stack has on one node, and whose writers are paused. Each element is the share of one
// of the [Groups], and can be saved without the others.
type JointPause [][]*Item

// NeedsPause reports whether the item can be saved now, and its writers are paused for that.
func (i *Item) NeedsPause() bool { return i.Pauses && i.Obstacle == "" && i.Missing == "" }

// SameStack reports whether two items belong to one stack.
func (i *Item) SameStack(other *Item) bool {
	return i.stackName() != "" && i.stackName() == other.stackName()
}

func (i *Item) stackName() string {
	if i.Command != nil {
		return labelsOf(i.Command.Service)[model.StackLabel]
	}
	return i.stack
}

// JointPauses divides the items of some groups that need a pause by stack and node.
func JointPauses(groups [][]*Item) (pauses []JointPause) {
	for _, group := range groups {
		paused := slices.DeleteFunc(slices.Clone(group), func(i *Item) bool { return !i.NeedsPause() })
		if len(paused) == 0 {
			continue
		}
		var joined JointPause
		var others []JointPause
		for _, p := range pauses {
			if slices.ContainsFunc(paused, p.accepts) {
				joined = append(joined, p...)
			} else {
				others = append(others, p)
			}
		}
		pauses = append(others, append(joined, paused))
	}
	return pauses
}

func (p JointPause) accepts(i *Item) bool {
	return p[0][0].NodeID == i.NodeID && slices.ContainsFunc(slices.Concat(p...), i.SameStack)
}

// Limit returns the shortest limit of the groups, so that joining them allows no service a longer pause.
func (p JointPause) Limit() (limit time.Duration) {
	for _, group := range p {
		limit = shorter(limit, PauseLimit(group))
	}
	return limit
}

// Digest changes with the data and the limit of the pause.
func (p JointPause) Digest() string {
	text := p.Limit().String()
	for _, i := range slices.Concat(p...) {
		text += " " + i.Id
	}
	return fmt.Sprintf("%.8x", sha256.Sum256([]byte(text)))
}

// MaxOverruns is how often in a row a joint pause may reach its limit before the runs stop trying it.
const MaxOverruns = 2

// Overruns returns how often in a row the pause has reached its limit.
func (p JointPause) Overruns(s *store.Snapshot) (overruns uint32) {
	digest := p.Digest()
	for _, i := range slices.Concat(p...) {
		if result := Result(s, i.Id); result.ExpiredPause == digest {
			overruns = max(overruns, result.PauseOverruns, 1)
		}
	}
	return overruns
}

// Stack returns the name of the stack whose groups the pause joins.
func (p JointPause) Stack() string { return p[0][0].stackName() }

// SavedGroups returns the [Groups] of all that a run saves.
func SavedGroups(s *store.Snapshot) [][]*Item {
	saved := slices.DeleteFunc(All(s), func(i *Item) bool { return i.Exempt() != "" })
	return groupsBy(saved, func(i *Item) []string { return i.Services })
}

// SplitPauses returns the joint pauses that the runs no longer try.
func SplitPauses(s *store.Snapshot) []JointPause {
	return slices.DeleteFunc(JointPauses(SavedGroups(s)), func(p JointPause) bool { return len(p) < 2 || p.Overruns(s) < MaxOverruns })
}

// LongPause is the data of a pause that has taken at least half of its limit.
type LongPause []*skep.DataBackup

// LongPauses returns the long pauses among some backups.
func LongPauses(status []*skep.DataBackup) (pauses []LongPause) {
	for _, b := range status {
		good := b.Error == "" && b.Exempt == "" && b.Obstacle == ""
		long := b.PauseLimitSeconds > 0 && b.PausedSeconds >= b.PauseLimitSeconds/2
		if !good || !long {
			continue
		}
		at := slices.IndexFunc(pauses, func(p LongPause) bool { return p[0].SavedAt.AsTime().Equal(b.SavedAt.AsTime()) })
		if at < 0 {
			pauses = append(pauses, LongPause{b})
		} else {
			pauses[at] = append(pauses[at], b)
		}
	}
	return pauses
}

// String names the data, and compares the pause with its limit.
func (p LongPause) String() string {
	var titles []string
	for _, b := range p {
		titles = append(titles, Title(b.Name))
	}
	return fmt.Sprintf("the backup of %.200s on node %s paused its services for %.1fs of the %gs allowed",
		strings.Join(titles, ", "), p[0].Hostname, p[0].PausedSeconds, p[0].PauseLimitSeconds)
}
