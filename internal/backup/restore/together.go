package restore

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/store"
	"skep/store/collection"
)

// peer returns another restore that one request has started for the stack of r and that meets a condition, or nil.
func peer(s *store.Snapshot, r *skep.VolumeRestore, meets func(*skep.VolumeRestore) bool) *skep.VolumeRestore {
	if r.Stack == "" {
		return nil
	}
	all := collection.VolumeRestores().All(s)
	at := slices.IndexFunc(all, func(o *skep.VolumeRestore) bool {
		return arePeers(r, o) && meets(o)
	})
	if at < 0 {
		return nil
	}
	return all[at]
}

func arePeers(a, b *skep.VolumeRestore) bool {
	return a.Id != b.Id && a.Stack != "" && a.Stack == b.Stack && proto.Equal(a.StartedAt, b.StartedAt)
}

// awaitedPeer returns a peer that has yet to finish the phase that r has finished, or nil. So no task stops until all
// data is fetched, no data is exchanged until all tasks have stopped, and no task starts until all data is exchanged.
func awaitedPeer(s *store.Snapshot, r *skep.VolumeRestore) *skep.VolumeRestore {
	if !r.PhaseDone || r.Phase == skep.VolumeRestore_EXCHANGING { // the claims must follow an exchange at once
		return nil
	}
	return peer(s, r, func(o *skep.VolumeRestore) bool { return !hasFinished(o, r.Phase) })
}

func givenUp(r *skep.VolumeRestore) bool { return ended(r) && !r.Restored }

// mixedStack returns a warning if r was given up after a peer has begun its exchange, or "".
func mixedStack(s *store.Snapshot, r *skep.VolumeRestore) string {
	ahead := peer(s, r, func(o *skep.VolumeRestore) bool {
		return !o.Beside && (o.Restored || o.Phase == skep.VolumeRestore_EXCHANGING)
	})
	if !givenUp(r) || ahead == nil {
		return ""
	}
	return "stack " + r.Stack + " has data from different times, because its restore on node " + ahead.To.Hostname +
		" has gone ahead: restore the stack again"
}
