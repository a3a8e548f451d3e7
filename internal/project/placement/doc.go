// Package placement decides on which machine a single service of a Compose project runs. As under Compose, a project
// starts on one machine, and a service stays where it last ran.
//
// The table in table.go decides for each task. The scheduler follows it, and so does the plan, which runs the scheduler.
// Drains and health ask the same table what the loss of a machine would mean, with [Swarm.TieOf].
//
// # Guarantees
//
//   - A machine that joins changes nothing for a deployed project.
//   - The single services of a new project get one machine, unless their constraints, paths or reservations prevent that.
//   - A service that uses its host leaves it only for a move, a restore, a rebalance, a constraint, the label
//     skep.local-data=move, the release of its data, or the removal of the node.
//   - No running task is stopped for these rules.
//
// # The record
//
// Task history is no memory, because its limit can be 0. A skep.project-machines resource therefore stores the machine
// of each service. It is not part of a spec, so a rollback does not change it. An older leader does not keep it up to
// date, so a task that runs outranks the record, and corrects it.
//
// All functions are pure, except that some write the record to the transaction or the plan that they are given.
package placement
