// Package transport sends raft messages to the other managers. Package manager/raftserver
// is the receiving side.
//
// Skep peers use skep.v1.Replication, a single stream of batches. If a peer answers
// Unimplemented, it is a stock manager and gets one StreamRaftMessage call per message,
// or ProcessRaftMessage as a fallback.
//
// # Guarantees
//
//   - SetMembers, Send, Announce and Tell never block. Each member has a queue bounded
//     in messages and bytes. Overflows and broken connections drop messages and are
//     reported to the [Host].
//   - Messages arrive in order or not at all, except that all other types overtake
//     MsgApp and snapshots use a separate connection. A queued MsgApp without entries
//     is dropped when another MsgApp follows it.
//   - Peers exchange watermarks ([Host.Had]) before any message other than a snapshot,
//     and again after [Transport.Tell].
//   - A leader is answered even if it is not a known member yet ([Transport.Meet]).
//   - Messages go only to a peer whose certificate has the member's node ID.
//   - A member that has moved is also tried at the address it announces, the address
//     another member reports, an address where it answered unexpectedly, and
//     [Config.Elsewhere].
//   - A connection is considered broken if nothing is acknowledged within
//     [Transport.SetTimeout] plus the transmission time at 1 Mbit/s. Reconnection
//     attempts are at most a second apart and run alongside attempts that hang.
//   - An interrupted snapshot resumes at its last offset. Unacknowledged snapshot data
//     is bounded by a window that shrinks on slow links.
//
// [Transport.Run] owns all goroutines.
package transport
