// Package assignments computes the assignments of each node and tracks node liveness. Package
// manager/dispatcher provides the transport.
//
// [Set] holds one node's assignments: its tasks in state ASSIGNED or later, the volumes published to it,
// and the secrets and configs needed by its live tasks and volumes. It tracks what was sent and turns
// store changes into messages, with these guarantees:
//
//   - A status change alone is not sent, because it came from the node.
//   - A task that would crash a Docker Engine is not sent (package enginesafe).
//   - A withdrawn task is sent with desired state RUNNING until the orchestrator releases it.
//   - A secret or config arrives no later than a new task that needs it, and is removed after the last
//     such task exits or is deleted.
//   - A volume removal is sent once per stream, after the tasks that used the volume.
//   - A reconnecting worker that already has the right assignments gets no changes ([Set.Resume]).
//   - Missed changes are recovered from a snapshot without a new stream ([Set.Sync]).
//   - A task is withheld until the caller has fetched its driver-backed secrets ([Set.Lacking],
//     [Set.Provide]). Other tasks are not delayed.
//
// [Liveness] is a timer wheel for heartbeat deadlines, with constant cost per heartbeat. [MinPeriod] and
// [MassSilence] are the rules for large swarms and for many nodes failing together.
//
// [Orphans] is the loop that marks tasks ORPHANED after their node has been down for a day.
//
// The package has no goroutines, clocks, locks or I/O. Set and Liveness are not safe for concurrent use.
package assignments
