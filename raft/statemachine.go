package raft

import "io"

// Entry is one committed entry of the log.
type Entry struct {
	Index, Term uint64
	Data        []byte
}

// StateMachine is what raft replicates. All methods are called from one goroutine
// (the applier; from [New] until Run starts it), in the order of the log, except
// Gather, which the raft loop calls. They must not wait for a proposal.
type StateMachine interface {
	// Gather returns what is to be proposed in term, each as one entry, in this order. The data
	// belongs to the node from then on. It is called after [Node.Wake]. What was built on another
	// term, because Lead or Follow were not called yet, must not be among it. What becomes of it
	// is told by Apply, Refused and Applied. No message of raft is answered before it returns.
	Gather(term uint64) [][]byte
	// Apply applies committed entries. Entries without data and changes of
	// membership are not among them. An error is fatal: replicas must not differ.
	Apply(entries []Entry) error
	// Applied reports that everything up to index is applied, entries without
	// data too, and the term of the last of them. It follows each Apply.
	Applied(index, term uint64)
	// Refused gives back what was gathered and will never be committed. It follows Follow.
	Refused(data [][]byte)
	// Lead reports that this member leads in term, and that everything which was in
	// the log at its election is applied. From here on it may propose.
	Lead(term uint64)
	// Follow reports that this member, which led, no longer does. The outcome of
	// proposals that were neither applied nor refused is open: the next leader may have
	// them. Those that are not applied before an entry of a later term are lost, and so told
	// by Applied.
	Follow()
	// End reports that this member ends: nothing more is called.
	End()
	// Snapshot captures the state as of the last Applied. It is cheap; the
	// work is in Snapshot.WriteAtEase.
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
