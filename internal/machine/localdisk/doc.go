// Package localdisk measures the engine's disks, and prunes the images that tasks no longer need.
// Package enginedisk is the leader's side.
package localdisk
