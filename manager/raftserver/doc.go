// Package raftserver implements the manager-to-manager services: Health, Raft, RaftMembership and
// skep.v1.Replication.
//
// Replication receives message batches and resumable snapshots from Skep managers. Raft receives
// messages in Docker's protocol and resolves member addresses. Both guarantee that:
//
//   - A message is accepted only on a direct connection whose certificate matches the sender's
//     raft ID. Every batch and chunk is checked, so removing a member cuts off its open streams.
//   - A removed member gets NotFound with state.MemberRemovedMessage, even after its demotion. Any
//     other worker, and a caller using another member's ID, gets PermissionDenied.
//   - Misaddressed messages, votes from unknown members, proposals and raft-internal messages are
//     counted and dropped without an error.
//   - A peer's durability records (skep.Had) are delivered before its messages, and the peer
//     receives the local ones.
//   - A message is acknowledged once raft has queued it.
//   - A snapshot reaches raft only if its chunk and overall checksums match.
//
// Raft's Healthy, Restore and MaxSnapshot fields exist for clusters with Docker managers.
//
// All methods are safe for concurrent use.
package raftserver
