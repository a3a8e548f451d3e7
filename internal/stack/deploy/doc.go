// Package deploy decides the steps of a stack's deploy: which services to write, when to wait, when to prune, and whether
// the deploy has succeeded or must be undone. STATES.md has the table of a service's states.
//
// # Runs
//
// A [Run] is one of three things. A deploy stops at a failure that matters. An undo, and an operation such as a restart,
// write every service whatever happens. The undo of an atomic deploy is a second run, whose files come from [PlanUndo].
//
// The leader runs it and stores its record. Where the leader cannot, swarmctl runs it and keeps the record in memory.
// The record has everything that decides the outcome. Memory holds only observations and clocks, so a new leader may wait
// longer, but reaches the same outcome.
//
// # One step
//
// Each step takes one [Observation], and returns the next write, if one is due:
//
//  1. It derives the state of each service (observe.go, state.go), and pauses the timeout if need be (timeout.go).
//  2. It gives up on failing services, which may stop a deploy (failure.go). That waits while an undo could interrupt
//     work on data (work.go), or can still repair a guest (guests_undo.go).
//  3. It judges whether there is a reason to wait any longer (standing.go). Once the services are done, the sites decide
//     (check.go, consequence.go). While an old task stops slowly, a site may fail earlier (stopping.go).
//  4. It writes the services whose dependencies are met (order.go), or prunes (write.go).
//
// Of several failures, outcome.go chooses the one to report. phase.go has the transitions between the phases of a run.
//
// # Terms
//
//   - A service is changed if the files alter it. A run also writes and watches the unchanged ones. Such a write does
//     nothing, except to restart a service that has failed.
//   - A guest is a service that uses the network of another, its owner. Package deployserver adds the guests that worked to
//     the undo of their owner, even if the deploy did not change them.
//   - A client is a caller of the API.
//   - An undo spares a service whose new image may have converted its data, by leaving it that image. sparing.go chooses
//     those services, and spared.go and lastresort.go revert them after all. One that is on probation has got the blame
//     for its site, and stays only if it works once the services behind it are back.
//   - To prune is to remove the services that the files lack, and to collect is to remove unused secrets and configs.
//
// # Guarantees
//
//   - A deploy writes a service only once its dependencies are met, and only if it is as the plan found it.
//   - A deploy that waits for its result collects nothing until every change works. It prunes before that only to make way
//     for a new service, or to check a site that has moved.
//   - An atomic deploy is undone unless every change works. A service that it does not change causes that only through a
//     site, as the guest of a changed owner, or by keeping a change from being written.
//   - Only a cancellation undoes a deploy while a task is at work on data, as package readiness decides.
//   - An undo reverts no third-party image that has written to data which the deploy has not saved (unsaved.go).
//   - An undo reverts a spared service only if its group fails, or if a site or a guest that worked fails without that.
//   - The undo of a cancellation reverts no database while its new image starts.
//   - An undo writes every service that it returns, whatever happens to the others and however long it takes.
//     So does a stop, a start or a restart.
//   - An undo leaves what another client has changed.
//   - The deploy of an unattended update starts no deferred service before its sites have passed (unattended.go).
//
// # Adding a rule
//
// Let it ask for the state of a service, and change that state through a method in service.go. If it has to remember
// something, add a field to the record, which is saved whenever it changes. Test it with tryWithEachLeaderChange.
package deploy
