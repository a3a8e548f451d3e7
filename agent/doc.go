// Package agent maintains a node's session with a manager, runs the tasks assigned
// to the node and reports their status.
//
// Run blocks until its context is done and leaves tasks running for the next Run
// to adopt. Leave and StopTasks stop them.
//
//   - There is one session at a time. Its message stream, heartbeats, assignments,
//     status reports and log subscriptions fail together. The agent reconnects
//     with a backoff of up to 8 s, divided by the number of managers.
//   - The supervisor stores each task before starting it and keeps the record until
//     the task is removed. Secrets and configs are held in memory only.
//   - Each task has one goroutine, a taskRunner, driven by exec.Next.
//   - Package csi mounts cluster volumes. Tasks wait for the volumes they need.
//   - Statuses are reported in batches that hold the newest status of each task.
//     After registering, the agent resends only those that the managers lack.
//
// Statuses are stored asynchronously. One lost in a crash is recomputed, because
// controller operations are idempotent and adopt existing tasks.
package agent
