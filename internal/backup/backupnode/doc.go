// Package backupnode does a node's part of backups and restores.
//
// A backup reads the data while the tasks run, and repeats that while it shortens the pause. If anything has changed
// meanwhile, it pauses the containers that write to the data and reads it again. A separate process pauses them, so that
// they resume in time even if swarmd hangs or dies. If both are killed, swarmd ends the pause when it starts. A snapshot
// is committed only once it is known to be whole.
//
// A restore fills a staging area on the same file system, and exchanges it with the data in one rename. Every step
// can be repeated, and none deletes data that was replaced. A dump is loaded by a temporary task, whose volumes
// become the staged data. An undo exchanges the data with its replaced copy, which keeps its name.
package backupnode
