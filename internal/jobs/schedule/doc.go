// Package schedule reports the runs and the condition of scheduled jobs. It is the only judge of
// whether a job has failed or is overdue. Package scheduleserver starts the runs.
package schedule
