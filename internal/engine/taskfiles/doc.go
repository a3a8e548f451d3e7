// Package taskfiles gives a container that swarmd creates its secrets and configs. [Load] expands them, and a [Dir]
// on a tmpfs holds them for bind mounts, so that they never reach a disk.
package taskfiles
