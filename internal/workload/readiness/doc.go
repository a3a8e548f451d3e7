// Package readiness keeps a project's new task STARTING until it listens on its port, as a health check would.
//
// An engine reports a task without a health check as RUNNING as soon as its process exists. [Hold] changes that report
// before the dispatcher stores it, and the [Watcher] stores RUNNING once the task's node lists the socket. Updates,
// statuses and proxies read only the stored state, so they need no rule of their own. The engine itself does not know,
// and already sends the task requests through virtual IPs.
//
// Only a service that has been seen to listen is held, because many files publish ports that their program never opens.
// The Watcher marks the tasks that listen, and new tasks inherit the mark.
//
// All state is in the tasks. An engine repeats its reports to each new leader, so one that lacks this package stores RUNNING.
package readiness
