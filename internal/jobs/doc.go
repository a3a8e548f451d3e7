// Package jobs has no code. Its subpackages are the kinds of jobs that Skep adds. SwarmKit's replicated and global jobs are
// in manager/orchestrator, and the record of a stack's migrations is in service/completion.
//
//   - schedule runs jobs on a schedule.
//   - oneoff runs a single task from the spec of a service, for "swarmctl service run".
package jobs
