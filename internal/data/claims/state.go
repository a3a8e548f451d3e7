package claims

import (
	"slices"

	"skep/api/skep"
)

// State is what one copy of some data is. It is derived from the claims and the reports, and never stored.
type State int

// The states of a copy that a slot claims.
const (
	// Unverified means that no report shows the volume, and none contradicts the claim.
	Unverified State = iota
	// Current means that the node has the volume that the slot has used.
	Current
	// Unconfirmed means that the swarm was restored or the machine has joined again, and the reports have yet to settle it.
	Unconfirmed
	// Missing means that the node no longer has the volume.
	Missing
	// Replaced means that the node has another volume of that name.
	Replaced
	// Outdated means that the slot had left this copy before the swarm was restored, and no node reports the newer copy.
	// Listings also show [SupersededByMove] and [MarkedAsLeft] as "outdated", but no slot claims those copies.
	Outdated
	// Ambiguous means that another node has a copy that may be the current one just as well.
	Ambiguous
	// Discarded means that the volume was deleted on purpose: its service had been removed.
	Discarded

	// The states of a copy that its slot has left.

	// Lost means that the node no longer had the data when the slot started without it.
	Lost
	// LeftBehind means that the slot has started on another node, without this data.
	LeftBehind
	// SupersededByMove means that a move has copied the data to the slot's new node.
	SupersededByMove
	// SupersededByRestore means that a backup of the data was restored on the slot's new node.
	SupersededByRestore
	// MarkedAsLeft means that only the marks on the volume say that its slots have left it, and not how.
	MarkedAsLeft
)

// evidence is what the store and the latest reports say about one copy.
type evidence struct {
	// record is set if the slot has left the copy. The next four fields say how.
	record, lost, moved, restored, onlyMarked bool
	// deletedOnPurpose, missing, replaced, leftForLater and twin contradict a claim.
	deletedOnPurpose, missing, replaced, leftForLater, twin bool
	// doubted is set after a restore of the swarm, and for a machine that has joined again.
	doubted bool
	// reported is set if the node's current report shows the volume.
	reported bool
}

// start says what a copy means for a task that would mount it.
type start int

const (
	starts start = iota
	// startsEmpty means that the claim has no effect.
	startsEmpty
	// waitsIfHeld lets the policy decide whether the task starts without its data.
	waitsIfHeld
	// waitsUnlessLeaveBehind makes the task wait unless its service has explicitly chosen the policy leave-behind. The default
	// policy accepts an empty volume when a node fails, but does not guess among several copies.
	waitsUnlessLeaveBehind
	// noClaim means that the copy neither attracts nor repels a task.
	noClaim
	// avoided means that no other slot mounts the copy.
	avoided
)

// backup says what a backup run does with a copy.
type backup int

const (
	ignored backup = iota
	saved
	// fails means that the copy should be saved, and is not what it should be.
	fails
)

// deletion says what deleting a copy would cost.
type deletion int

const (
	// refused means that the copy cannot be deleted: a slot claims the copy, or it no longer exists.
	refused deletion = iota
	// safeOnceArrived means that deletion loses nothing while another node confirms that it has the moved data.
	safeOnceArrived
	// losesWrites needs the operator's consent.
	losesWrites
)

// advice selects what the operator is told to do. [Index.Advice] has the texts.
type advice int

const (
	noAdvice advice = iota
	restoreOrRelease
	confirmOrRelease
	joinOrConfirm
	chooseCopy
	awaitOrConfirm
	restoreAndRelease
	copyAndRelease
	copyAndDiscard
	discard
)

// rule is one row of [rules].
type rule struct {
	state   State
	name    string
	matches func(evidence) bool
	// check is how the API shows the state of a claim.
	check    skep.VolumeClaim_Check
	start    start
	backup   backup
	deletion deletion
	advice   advice
}

// rules decides the state of a copy: the first row that matches.
var rules = []rule{
	{
		state: Lost, name: "lost", matches: func(e evidence) bool { return e.record && e.lost },
		start: noClaim, advice: restoreAndRelease,
	},
	{
		state: SupersededByMove, name: "outdated", matches: func(e evidence) bool { return e.record && e.moved },
		start: avoided, deletion: safeOnceArrived, advice: discard,
	},
	{
		state: SupersededByRestore, name: "superseded", matches: func(e evidence) bool { return e.record && e.restored },
		start: avoided, deletion: losesWrites, advice: copyAndDiscard,
	},
	{
		state: MarkedAsLeft, name: "outdated", matches: func(e evidence) bool { return e.record && e.onlyMarked },
		start: avoided, deletion: losesWrites, advice: copyAndDiscard,
	},
	{
		state: LeftBehind, name: "left behind", matches: func(e evidence) bool { return e.record },
		start: noClaim, deletion: losesWrites, advice: copyAndRelease,
	},
	{
		state: Discarded, name: "discarded", matches: func(e evidence) bool { return e.deletedOnPurpose },
		check: skep.VolumeClaim_DISCARDED, start: startsEmpty,
	},
	{
		state: Missing, name: "missing", matches: func(e evidence) bool { return e.missing },
		check: skep.VolumeClaim_MISSING, start: waitsIfHeld, backup: fails, advice: restoreOrRelease,
	},
	{
		state: Replaced, name: "replaced", matches: func(e evidence) bool { return e.replaced },
		check: skep.VolumeClaim_REPLACED, start: waitsIfHeld, backup: fails, advice: confirmOrRelease,
	},
	{
		state: Outdated, name: "outdated", matches: func(e evidence) bool { return e.leftForLater },
		check: skep.VolumeClaim_OUTDATED, start: waitsUnlessLeaveBehind, backup: fails, advice: joinOrConfirm,
	},
	{
		state: Ambiguous, name: "ambiguous", matches: func(e evidence) bool { return e.twin },
		check: skep.VolumeClaim_AMBIGUOUS, start: waitsUnlessLeaveBehind, backup: fails, advice: chooseCopy,
	},
	{
		state: Unconfirmed, name: "unconfirmed", matches: func(e evidence) bool { return e.doubted },
		start: starts, backup: saved, advice: awaitOrConfirm,
	},
	{
		state: Current, name: "verified", matches: func(e evidence) bool { return e.reported },
		check: skep.VolumeClaim_VERIFIED, start: starts, backup: saved,
	},
	{
		state: Unverified, name: "unverified", matches: func(evidence) bool { return true },
		start: starts, backup: saved,
	},
}

func (e evidence) state() State {
	for _, r := range rules {
		if r.matches(e) {
			return r.state
		}
	}
	return Unverified
}

func (s State) rule() rule {
	return rules[slices.IndexFunc(rules, func(r rule) bool { return r.state == s })]
}

// String returns the word that listings show.
func (s State) String() string { return s.rule().name }

// Left reports whether the slot has left the copy, so that only a record of it remains.
func (s State) Left() bool { return s.rule().start == noClaim || s.Superseded() }

// Superseded reports whether a later copy has taken the place of this one.
func (s State) Superseded() bool { return s.rule().start == avoided }

// Places reports whether the claim decides where the tasks of its slot run.
func (s State) Places() bool { return !s.Left() && s != Discarded }

// Contradicted reports whether a task would not find its current data where its claim says.
func (s State) Contradicted() bool { return !s.Left() && s.rule().start != starts }

// Abandoned reports whether the slot has gone on without this data: no move or restore has brought it along.
func (s State) Abandoned() bool { return s.rule().start == noClaim }
