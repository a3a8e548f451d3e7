// Package scheduleserver starts and ends the runs of scheduled jobs.
//
// A run is an iteration of the job. One transaction raises the iteration and advances the job's record
// past the scheduled time, and the record never moves back by itself. A scheduled time therefore starts
// at most one run, whatever happens to the leader or its clock.
//
// The runner writes no tasks. The orchestrator runs an iteration while the record shows it in progress,
// stops it when it has timed out or was stopped, and removes the tasks of runs that the record no longer lists.
package scheduleserver
