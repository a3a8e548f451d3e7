package restore

import (
	"cmp"
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
)

// This file has all transitions between the phases of a restore:
//
//	FETCHING → STOPPING → EXCHANGING → PINNING → CONFIRMING → STARTING → ENDED   the usual way
//	EXCHANGING → ENDED   the data has got a new name, so no service is concerned
//	CONFIRMING → ENDED   the restore is part of a rollback, which starts the tasks
//	any phase → ENDED    the restore was given up, or has failed after its exchange

// becomeFetching begins a restore. From now on, the destination may have a stage.
func becomeFetching(r *skep.VolumeRestore, now time.Time) {
	enter(r, skep.VolumeRestore_FETCHING, now)
	r.StartedAt = r.PhaseSince
	r.Staged = true
}

// becomeStopping begins the hold on the tasks that write to the data.
func becomeStopping(r *skep.VolumeRestore, now time.Time) { enter(r, skep.VolumeRestore_STOPPING, now) }

// becomeExchanging lets the destination replace the data.
func becomeExchanging(r *skep.VolumeRestore, now time.Time) {
	enter(r, skep.VolumeRestore_EXCHANGING, now)
}

// becomePinning follows the move of the claims, in the same transaction. The restore can no longer be cancelled.
func becomePinning(r *skep.VolumeRestore, now time.Time) {
	r.Restored = true
	enter(r, skep.VolumeRestore_PINNING, now)
}

func becomeConfirming(r *skep.VolumeRestore, now time.Time) {
	enter(r, skep.VolumeRestore_CONFIRMING, now)
}

// becomeStarting ends the hold on the tasks.
func becomeStarting(r *skep.VolumeRestore, now time.Time) { enter(r, skep.VolumeRestore_STARTING, now) }

// endBeside follows the exchange of a restore that replaces nothing.
func endBeside(r *skep.VolumeRestore, now time.Time) {
	r.Restored = true
	end(r, "", now)
}

// end ends a restore, and with that its hold on the tasks. failure is empty if this phase has succeeded.
func end(r *skep.VolumeRestore, failure string, now time.Time) {
	r.Failure = fmt.Sprintf("%.2000s", cmp.Or(failure, r.Failure))
	r.AbandonedCopies = r.Phase == skep.VolumeRestore_EXCHANGING && !r.Restored && !inPlace(r)
	enter(r, skep.VolumeRestore_ENDED, now)
}

// endUnanswered gives up a restore without an answer from its destination, which may have begun the exchange.
func endUnanswered(r *skep.VolumeRestore, failure string, now time.Time) {
	r.InDoubt = r.Phase == skep.VolumeRestore_EXCHANGING
	end(r, failure, now)
}

func enter(r *skep.VolumeRestore, phase skep.VolumeRestore_Phase, now time.Time) {
	r.Phase = phase
	r.PhaseSince = timestamppb.New(now)
	r.PhaseDone = false
}

// beforeExchange reports whether r runs, and is certain to have changed no data.
func beforeExchange(r *skep.VolumeRestore) bool {
	return r.Phase == skep.VolumeRestore_FETCHING || r.Phase == skep.VolumeRestore_STOPPING
}

// blocksTasks reports whether r keeps the tasks that write to its data from running.
func blocksTasks(r *skep.VolumeRestore) bool {
	return r.Phase != skep.VolumeRestore_FETCHING && r.Phase != skep.VolumeRestore_STARTING && !ended(r)
}

func ended(r *skep.VolumeRestore) bool { return r.Phase == skep.VolumeRestore_ENDED }

// hasFinished reports whether r has done the work of a phase. The phases are numbered in their order.
func hasFinished(r *skep.VolumeRestore, phase skep.VolumeRestore_Phase) bool {
	if r.Phase == phase {
		return r.PhaseDone
	}
	return r.Phase > phase
}
