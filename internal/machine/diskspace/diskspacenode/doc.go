// Package diskspacenode measures the engine's disks, and prunes the images that tasks no longer need.
// Package diskspace is the leader's side.
package diskspacenode
