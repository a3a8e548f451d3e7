// Package process runs tasks as native processes. It requires Linux 5.10 or newer
// and no other software. docs/advanced/processes.md describes the behaviour that users see.
//
// # The shim
//
// Each task runs under a shim: the agent's binary re-executed as "skep-task" (see
// IsShim and ShimMain), with 2 to 3 MB of private memory. The shim has its own
// session and survives the agent. It
//
//   - starts the process as the leader of a new session and process group,
//   - writes its output to rotated log files, and to the session of a one-off task,
//   - stops it on request: stop delay, stop signal, grace period, then SIGKILL,
//   - is the subreaper of its descendants and kills them when the process exits,
//   - records the exit code and time.
//
// The agent waits on a pidfd of the shim, which also works for adopted tasks.
//
// If the shim is killed, the kernel kills the process (PR_SET_PDEATHSIG). The agent
// then kills the remaining processes, which it finds by session ID and by the
// SKEP_TASK_ID variable, and reports the task as failed.
//
// # The task directory
//
// Config.Dir/ID contains:
//
//	lock           held by the shim, so that a task never has two
//	run.json       boot ID, and PID and start time of the shim and the process
//	exit.json      exit code and time
//	shutdown       present if StopAll stopped the task
//	holdings.json  resources outside this directory: ports, files, cgroups
//	log.N          output; the highest N is the newest
//	parent.err     the shim's stderr
//	work           default working directory
//
// The JSON files are replaced atomically. Shims keep running across an upgrade, so
// these files and the signals that a shim accepts must stay compatible.
//
// # Errors
//
// Problems that can be detected before the start, such as a missing program, user,
// directory or secret, fail Prepare. The task is then REJECTED.
package process
