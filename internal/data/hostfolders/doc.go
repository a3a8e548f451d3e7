// Package hostfolders examines and creates the folders that tasks mount from the machine.
//
// A [Tracker] remembers the mount point of each folder, so that tasks, backups and moves do not use what the root disk has
// in the place of a disk that is not mounted.
package hostfolders
