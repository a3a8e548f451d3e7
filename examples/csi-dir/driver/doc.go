// Package driver implements the csi-dir driver. The command's documentation describes
// the directory layout. All calls are idempotent and may run concurrently.
package driver
