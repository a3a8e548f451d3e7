// Package reaper deletes task records and removed-node records that are no longer needed.
//
// A task with desired state REMOVE is deleted once it is terminal, or at once if it was never assigned.
// A task without a service is deleted when it is orphaned, and a network attachment when it is terminal.
// Deleting the record makes the agent clean up the task. A task that is stopped before it is assigned is
// moved to state SHUTDOWN, which releases its addresses. So is one that an older manager allocated although
// it would crash an engine (package enginesafe).
//
// Each slot is trimmed to the cluster's history limit (default 5, unlimited if negative), deleting the
// tasks that finished first. The orchestrator derives its state from history, so these are kept:
//
//   - the newest task of the slot and, while that task waits to start, its predecessor;
//   - the task whose container has the files that the next one will get (package keptfiles);
//   - the tasks needed to count restart attempts, if the service limits them;
//   - the first and latest failure of an update in progress;
//   - the latest task that was stopped from outside within a day;
//   - the completed tasks of a job, until the job runs again;
//   - the earlier runs of a scheduled job, until the orchestrator removes them.
//
// Within a limit of three or more, the first failure of a streak is kept too, because its log has the cause.
//
// [RemovedNodes] is a second loop. It forgets removed nodes a week after their certificates expire.
package reaper
