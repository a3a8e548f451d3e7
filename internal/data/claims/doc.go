// Package claims decides which copy of some local data is the real one. STATES.md has the records, the
// invariants, the states and the events. Nothing here touches the data itself.
//
// Other packages read a copy with [Index.CopyOf] or [StateOf], and change claims only by applying the [Writes] of an
// event. An event, such as [Index.Moved] or [Index.Released], only computes those writes.
//
// # Terms
//
//   - A slot is one replica of a service, such as db.1. A task is wanted until it is told to stop.
//   - A claim says which node has the current copy of a slot's volume or folder. [Mounts] says which mounts get claims.
//   - A record is a claim in the state LEFT_BEHIND, which describes a copy that the slot no longer uses. The slot has
//     abandoned that copy if it went on without the data. A move or a restore supersedes a copy instead.
//   - A generation orders the copies of a slot's data. Each new copy has a higher generation.
//   - A mark is stored on the node, in the volume's record file. It names a slot and a generation, so that a restored
//     swarm can rebuild the claim. A stamp is a request to a node to write a mark.
//   - A report is a node's list of its volumes and marks ([Request]). Only a paired node, an engine with a swarmd, reports.
//   - A claim is in doubt after the swarm's state was restored or its machine has joined again, until reports confirm it.
//   - An operator releases a claim to give it up, and discards an old copy to delete its files.
//   - The identity of some data ([DataID]) groups its snapshots in backups.
//   - An image volume is a volume for a VOLUME line of an image. It is provisional if it gets a claim only once written to.
//
// # Placement
//
// The scheduler places tasks by [Index.Homes]:
//
//   - A slot's claim is on the node of its oldest wanted task. A start-first replacement on another node therefore takes
//     the claim only once its predecessor is told to stop.
//   - A service's own claim decides, so no other service or job draws the service away from its data. The exception is a
//     one-replica service that has completed, was removed or is scaled to 0, and whose policy is not to wait. For example,
//     if an app fails over, the claim of its completed migration to the same volume goes to the new node too.
//   - A task without a claim follows other claims to the volume, which means that it goes to their node. A job, a
//     one-replica service, a slot with its own volume name and a replica in a [Group] follow any claim. Any other replica
//     follows only claims with its slot number.
//   - With no claim to follow, a task goes to a node that has reported the volume. Parallel jobs, and replicas 2 and up
//     outside a group, spread over the nodes instead, unless each slot has its own volume name.
//
// Only a report can contradict a claim. A claim gets its volume ID from a report that was requested after the claim was
// made, or from the move or restore that filled the volume.
//
// The tests of the events and the invariants are in internal/testing/sim/datasim.
package claims
