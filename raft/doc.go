// Package raft replicates a durable log across managers and applies it to a
// [StateMachine]. It drives the RawNode of go.etcd.io/raft/v3 and adds storage,
// membership and goroutines. Entries are opaque to this package.
//
// # Guarantees
//
//   - An entry passed to [StateMachine.Apply] is durable on a quorum. Every member
//     applies the same entries in the same order.
//   - Only the leader proposes. Proposals of one term commit in order. If one is
//     rejected or lost, so are all later ones.
//   - [StateMachine.Lead] is called after all entries of earlier terms are applied.
//     [StateMachine.Follow] is called before any entry of another leader is applied.
//   - Acknowledgements are sent only after the sync. If a write or sync fails, the disk
//     contents are unknown, so [Node.Run] returns an error that names the file. A full
//     disk is the exception: the write is retried.
//   - All files are encrypted and authenticated with keys derived from [Config.Key].
//     During [Node.RotateKey], the new and previous keys together open every file.
//
// # Membership and leadership
//
// A new member of a native group starts as a learner and is promoted once it has caught
// up. Membership changes are made one at a time and are rejected if they would lose the
// quorum. The ID of a removed member is never reused, and its Run returns [ErrRemoved].
//
// The leader transfers leadership when it shuts down, when its disk is full or stalls
// for one election timeout, or when its state machine stalls for five. If the leader's
// process exits ([Node.ReportGone]), an election starts immediately.
//
// A member whose disk was rolled back stops with an error. See fence.go for the
// protocol and its limits.
//
// # Goroutines
//
// The loop steps the RawNode and never blocks on disk or network. The appender writes
// all queued entries with one sync, so batches grow with load and an idle node adds no
// delay. The applier makes every state machine call except Gather, which the loop
// makes. Snapshots are written on a separate goroutine. The loop of an idle group of one
// does not tick.
//
// # Storage
//
// The directories "log" (package wal) and "snapshots" (package snap) hold files
// encrypted by package seal. At least two snapshots and the log since the older one are
// kept, so a damaged newest snapshot loses nothing. The directory "reserve" holds the
// space that a member needs to start and to win an election on a full disk.
//
// A member that needs compacted entries receives the leader's snapshot into a temporary
// file ([Node.ReceiveSnapshot]). Once the file is durable and raft accepts it, the file
// is renamed, the log is reset and the state machine is restored. A crash at any point
// leaves either the old state or the new one.
package raft
