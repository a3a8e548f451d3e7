// Package completion records the runs of a stack's job, so that a deploy or a rollback does not repeat a migration.
//
// The control API stores the start, the reuse and the abandonment of a run in the transaction that writes the
// service. The orchestrator stores how the run ends. STATES.md has the table of the transitions.
//
// Docker clients, statuses and Docker's managers see only the job's iteration and its tasks. A job that reuses a run
// therefore gets that run's iteration back, and a success counts only while its completed tasks exist.
//
// Docker and Skep up to 0.5.0 keep no record. adapter.go derives one after they have changed a job, and writes the
// signal by which it recognizes an abandoned run. No other code infers a rollback from specs or iterations.
package completion
