// Package move moves local volumes, the folders of projects, and their services from one paired node to another.
//
//	COPYING → STOPPING → VERIFYING → SWITCHING ─claims move→ CONFIRMING → STARTING → ENDED
//
// Package transfer drives the phases. Package mirror makes the copy, and the manager passes its bytes between the
// two nodes. The move of a volume, of a stack and of a drain differ only in what their plans put into the record.
// The table in paths.go decides about each bind mount.
//
// This package is the leader's half, and movenode is the node's. What moves share with restores belongs in folder data.
//
// # Guarantees
//
//   - No spec changes, except for Skep's pins. From STOPPING until STARTING, the scheduler starts no task that can write
//     to the data, and none of a single or pinned service that the move takes along.
//   - A task is told to stop only after those that depend on it have ended, if a move stops them too. The tasks start
//     again in the order of depends_on, on whichever node.
//   - The claims of all volumes move in one transaction, after the destination has verified and installed every copy.
//   - The files that the replicas have outside their volumes are on the destination by then, unless the user has
//     accepted that they stay behind. A move whose tasks start without them ends with a failure.
//   - Until the claims move, the move is given up if it is cancelled, if the work fails, or if anything that the plan
//     checked no longer holds. The tasks start again on the source, whose data a move never writes.
//   - A node that is down gets some time to return, and more for as long as the copy makes progress.
//   - Afterwards the move never goes back. The destination marks its copy before the tasks start, so that a swarm
//     that is restored from an older backup finds it. The pins then follow: see follow.go.
//   - A move deletes no folder that it has not created.
package move
