// Package readiness decides when a project's new task is ready, how long it may take, and whether it is at work on data.
// rules.go has the decisions, package verdict judges the answers and keeps the time, and docs/reference/deploy-checks.md states
// them for users. It also ends the only replica with data that has failed its health check for too long.
//
// An engine reports a task without a health check as RUNNING as soon as its process exists. [TaskToStore] changes that report
// before the dispatcher stores it, and the [Watcher] stores RUNNING once the task listens and answers. Proxies read only
// the stored state. The engine itself does not know, and already sends the task requests through virtual IPs.
//
// Every decision is stored in the task as a [state.Wait]. Updates, statuses and deploys act on that record, and a new
// leader continues from it. An engine repeats its reports to each new leader, so one that lacks this package stores RUNNING.
//
// # Health checks
//
// startcheck.go adjusts how an engine checks the health of a project's task.
// The adjusted settings are only in the copy of a task that the dispatcher sends. Stored specs do not have them, so they appear
// in no plan and make no task outdated.
//
// A task must get the same settings each time that it is sent, also by the next leader: an engine that receives a
// changed task stops waiting for its health check.
package readiness
