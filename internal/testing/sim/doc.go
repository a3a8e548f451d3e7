// Package sim is a deterministic simulator for the control loops. It runs them over the real store with
// simulated agents, in one goroutine and in fake time. A seed determines the events: service changes,
// node failures, drains, rebalances and relabels, object removals,
// retried updates, task crashes and crash loops, lagging agents, cancelled starts, mass silence, reboots,
// clock steps and leader changes.
//
// The checks judge by the agents' reports and by the simulator's own record of each task and spec, not by the
// labels, versions and stop reasons that the loops write.
//
// These invariants hold after every event:
//
//   - Each loop writes only its own fields, and task states never decrease (looptest.WriteRules).
//   - A slot runs at most one task, or two during a start-first handover.
//   - An update or rollback respects its parallelism. It succeeds only if some slot works and no more
//     fail than the spec tolerates.
//   - A start-first update stops a task only after its successor runs, unless no node can run both.
//   - An update stops a working task only once its replacement is prepared, unless that needs the task's
//     address or cluster volume, or trades places with another service.
//   - A running task on a silent node is stopped only once another task can take its place.
//   - A slot in which the new version was rejected gets or keeps its last good version, if that can start.
//   - A drain or rebalance follows the update order and keeps the service's minimum running, except by
//     force or at a drain's deadline. A rebalance stops a task only once its replacement is prepared.
//   - A replica leaves its local volume only by a rebalance, or if its policy is move and the node cannot run it.
//   - A slot that moves gets a new spec only within the update's parallelism.
//   - A node is told to stop a running task only after its stop delay, unless an exception applies.
//   - Each list of ingress ports among a service's live tasks has one virtual IP of its own.
//   - A scheduled job starts at most one run per minute of its schedule, and none beside another.
//   - No node is overcommitted, and no address, ingress port or exclusive volume has two owners.
//   - No task or node attachment on a network that Docker left unallocated reaches a node.
//   - A connected agent has exactly the secrets of its live tasks.
//
// These hold whenever the loops are idle:
//
//   - Every service has the right number of slots, each with bounded history.
//   - A service is reported as converged only if the agents' reports say so, and its unwanted tasks have ended.
//   - The ingress ports of a converged service are open on Docker 29, and lead to their targets.
//   - A task that was cancelled by being told to start is replaced, and fails no update.
//   - The wanted tasks of a node fit its capacity, even after it shrinks.
//   - No task outlasts its stop delay.
//   - No task stays on a drained node beyond its deadline.
//   - The claims name the nodes on which the replicas have their local volumes.
//   - A job uses its full concurrency and never reruns a completed slot.
//   - A scheduled job has handled every time that has passed, and wants tasks only for a run within its timeout.
//   - Its run succeeds only by tasks that were not interrupted, and waits for a node only under the latest constraints.
//   - An unfinished update has the last good spec as its rollback target, with its secrets and networks.
//   - A spec whose tasks never start does not become the rollback target, unless it needed no task.
//   - A healthy task was stopped only because of the current spec, its node or its volume.
//   - A replacement did not worsen the spread if it could have taken its predecessor's node.
//   - A scale-down removed dead slots first and left the best spread, or the lowest slots with local data.
//   - A task that will never run is terminal and has no addresses.
//   - A new leader writes nothing: incremental and full planning agree.
//
// One seed in five is calm: every task fits, no node fails and no deadline passes. There an update keeps to its
// parallelism and delay, and a drain to its parallelism, without exception.
//
// After the last event, every update must complete, pause or roll back with the faults still in place.
// Then all faults are healed, and every service must converge within ten minutes. It must do so again after
// engines have stalled during an update.
//
// A run is recorded as a looptest script, which can be copied into a loop's testdata and reduced there.
package sim
