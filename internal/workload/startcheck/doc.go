// Package startcheck adjusts how an engine checks the health of a project's task.
//
// The settings are only in the copy of a task that the dispatcher sends. Stored specs do not have them, so they appear
// in no plan and make no task outdated.
//
// A task must get the same settings each time that it is sent, also by the next leader: an engine that receives a
// changed task stops waiting for its health check.
package startcheck
