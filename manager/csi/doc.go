// Package csi drives cluster volumes through the CSI controller lifecycle.
//
// A volume is created, published to the nodes whose tasks use it, unpublished when they stop, and
// deleted on request. The state for each node is stored in publish_status, so a new leader can resume:
//
//	PENDING_PUBLISH         waiting for ControllerPublishVolume
//	PUBLISHED               the agent mounts the volume
//	PENDING_NODE_UNPUBLISH  waiting for the agent to report that it unmounted the volume
//	PENDING_UNPUBLISH       waiting for ControllerUnpublishVolume
//
// Unpublishing is never reversed: a task that needs the volume meanwhile waits for a new publish. A
// single-node volume is published to the next node only after it is unpublished from the previous one.
//
// # Lost nodes
//
// A down or removed node cannot unmount, so its volumes go straight to PENDING_UNPUBLISH. Detaching
// fences old tasks that still run behind a partition. A driver without PUBLISH_UNPUBLISH_VOLUME cannot
// fence, and two tasks may then write to the volume until the partition heals.
//
// # Driver calls
//
// Driver calls run as effects, serially per volume and concurrently across volumes. A missing, hung or
// failing driver blocks only its own volumes. Errors are stored in the publish status of the node, or in
// a status without a node for create and delete, and are retried with backoff of up to 30 seconds,
// or 5 minutes after a refusal.
//
// Intent is stored before each call. The driver's ID for a node is saved in the publish context
// (model.CSINodeIDKey), so that the volume can be detached after the node is removed. A status without
// a node marks that CreateVolume may have been sent. If the volume is removed before the reply is
// stored, the idempotent call is repeated to learn the ID to delete.
//
// # State
//
// The loop reads volumes, tasks, nodes and secrets. It writes volume_info and publish_status, and
// deletes volumes. The scheduler adds a node's first publish status when it assigns the task.
package csi
