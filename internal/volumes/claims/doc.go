// Package claims decides which copy of some local data is the real one. STATES.md has the records, the
// invariants, the states and the events. Nothing here touches the data itself.
//
// Other packages read a copy with [Index.CopyOf] or [StateOf], and change claims only by making the [Writes] of an
// event. The scheduler places tasks by [Index.Homes]:
//
//   - A slot's claim follows its oldest wanted task. A start-first replacement on another node therefore takes the
//     claim only once its predecessor is told to stop.
//   - A service's own claim decides, so no other service or job draws it away from its data. Only a single replica
//     that has completed, was removed or is scaled to 0 moves along with a service that it shares with.
//   - A job, a single replica without a claim, and a slot with a volume name of its own follow the other claims to that
//     volume. Any other replica follows only those of its slot number. If there are none, they go to a node that has
//     reported the volume.
//   - In a [Group] of a project, every replica without a claim follows the other claims.
//
// Only a report ([Request]) contradicts a claim, and only one that was requested after a claim was made gives it an ID.
// A move or a restore writes its claims with the ID of the volume that received the data.
//
// The tests of the events and the invariants are in internal/testing/sim/datasim.
package claims
