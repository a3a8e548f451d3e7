package raft

import "io"

// Entry is one committed entry of the log.
type Entry struct {
	Index, Term uint64
	Data        []byte
}

// StateMachine is the replicated state. The raft loop calls Gather. All other methods
// are called sequentially, in log order. No method may wait for a proposal to commit.
type StateMachine interface {
	// Gather returns the entries to propose in term, in order, and passes ownership of them
	// to the node. It is called after [Node.Wake] and blocks the raft loop. It must not
	// return proposals made in another term. Apply, Applied and Refused report the outcome.
	Gather(term uint64) [][]byte
	// Apply applies committed entries, excluding empty entries and membership changes. An
	// error stops the node, because replicas must not diverge.
	Apply(entries []Entry) error
	// Applied reports the index and term of the last applied entry, including entries not
	// passed to Apply.
	Applied(index, term uint64)
	// Refused returns gathered proposals that will never commit. It is called after Follow.
	Refused(data [][]byte)
	// Lead reports that this member is the leader in term and has applied all earlier
	// entries. The state machine may now propose.
	Lead(term uint64)
	// Follow reports that leadership was lost. The next leader may still commit pending
	// proposals. Those not applied by the time Applied reports a later term are lost.
	Follow()
	// End reports that the node has stopped. It is the last call.
	End()
	// Snapshot captures the state as of the last Applied. It must be cheap.
	Snapshot() (Snapshot, error)
	// Restore replaces the state with one that Snapshot.WriteAtEase wrote. It must read r
	// to the end. If reading fails, it must wrap the error and leave the state unchanged;
	// New may then try an older snapshot.
	//
	// While the node runs, Restore only receives newer snapshots from the leader. Follow is
	// called first if this member was the leader, and Applied follows. The rest argument is
	// always nil and exists for compatibility.
	Restore(r io.Reader, rest func()) error
}

// Snapshot is an immutable state of a state machine. WriteAtEase serializes it on a
// separate goroutine while the state machine keeps applying entries. The rest argument
// does nothing and exists for compatibility.
type Snapshot interface {
	WriteAtEase(w io.Writer, rest func()) (int64, error)
}
