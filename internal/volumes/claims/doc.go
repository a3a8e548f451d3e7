// Package claims tracks which nodes hold the local volumes of services.
//
// A claim records that a node holds one volume of one slot. It is keyed by the name of the service, so
// it outlives the service. The scheduler writes claims ([Index.Updates]) and places tasks by them
// ([Index.Homes]). Nothing here touches the data itself.
//
//   - A slot's claim follows its oldest wanted task. A start-first replacement on another node
//     therefore takes the claim only once its predecessor is told to stop, and a move that fails
//     leaves the claim where it was.
//   - A claim that moves leaves a LEFT_BEHIND record on the old node, until an operator releases it
//     or the slot returns.
//   - A service's own claim decides, so no other service or job draws it away from its data. Only a
//     single replica that has completed, was removed or is scaled to 0 moves along with a service that
//     it shares with.
//   - A job, a single replica without a claim, and a slot with a volume name of its own follow the
//     other claims to that volume. If there are none, they go to a node that has reported the volume.
//
// A paired engine reports its volumes ([Request]), each with a record of its ID and of the slots that have used
// it. Only a report contradicts a claim ([Home.Check]), and only a report that was requested after a claim
// was made gives it an ID. A move or a restore writes its claims with the ID of the volume that received the data.
//
//   - A slot that comes to another copy of its data gets a higher generation, and the nodes mark both copies. The
//     marks outlast a restore, after which they rebuild the claims. If a task of the restored swarm still runs on
//     an earlier copy, both copies may have new writes, so its claim is ambiguous.
//   - A task that starts against a contradiction leaves a LEFT_BEHIND record that says so.
package claims
