// Package csi mounts and unmounts cluster volumes on a node.
//
// Each assigned volume has a directory, Config.Dir/ID. Its driver stages it, if
// supported, and publishes it at a path that all tasks on the node share. When the
// managers remove the assignment, the volume is unmounted after its last task has
// stopped, and the unmount is reported. A volume that is simply missing from a
// complete assignment is unmounted without a report.
//
// Each volume is reconciled independently, one call at a time, with a backoff of up
// to 30 s, or 5 minutes after a refusal. A failing driver delays only its own volumes
// and their tasks.
//
// The directory records the driver and volume ID so that a restarted agent can
// unmount the volume. Volumes of running tasks are published again, which is
// idempotent. Others are unmounted first; see Volumes.Replace.
//
// This package never deletes volume data. A directory that is not empty after
// unmounting is kept and reported as an error.
//
// Volumes is safe for concurrent use and starts goroutines through Config.Spawn.
package csi
