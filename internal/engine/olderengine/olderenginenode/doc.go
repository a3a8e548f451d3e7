// Package olderenginenode does on a machine what the swarm agent of Docker before version 27 leaves undone. It sets the OOM
// score of a task's processes, and removes the volumes that have stood in for tmpfs mounts. See [olderengine.Adapt].
package olderenginenode
