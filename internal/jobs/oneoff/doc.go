// Package oneoff runs a single task from the spec of a service, for "swarmctl service run".
//
// The task belongs to an ordinary job, so any node can run it. The job never restarts and receives
// none of the service's traffic. Its caller removes it. If the caller is lost, the task runs to its
// end and [Loop] removes the job an hour later.
//
// A job of [HeldJobs] has [state.HeldLabel], so the orchestrator keeps its task READY: prepared, but not
// started. The caller attaches to its streams through package nodelink, and then has the label removed.
package oneoff
