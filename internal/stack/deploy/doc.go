// Package deploy decides the steps of a stack's deploy: which services to write, when to wait, when to
// prune, and whether the deploy has succeeded or must be undone.
//
// A [Run] is a function of its record, the files and the statuses of the services. The leader runs it and
// stores the record. Where the leader cannot, swarmctl runs it and keeps the record in memory.
//
// # Guarantees
//
//   - A service is written only once its dependencies are met, and only if it is as the plan found it.
//   - Nothing is pruned last or collected until every change works.
//   - An atomic deploy is undone unless every change works. A service that it does not change never causes that,
//     except through its site. consequence.go says what a broken site means.
//   - Only a cancellation undoes a deploy while a task is at work on data, as package readiness decides.
//   - An undo reverts a spared service only if a site fails without that.
//   - An undo writes every service that it returns, whatever happens to the others and however long it takes.
//     So does a stop, a start or a restart.
//   - An undo leaves what another client has changed.
package deploy
