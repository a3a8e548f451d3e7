// Package oneoff runs a single task from the spec of a service, for "swarmctl service run".
//
// The task belongs to an ordinary job, so any node can run it. The job never restarts and receives
// none of the service's traffic. Its caller removes it. If the caller is lost, the task runs to its
// end and [Loop] removes the job an hour later.
package oneoff
