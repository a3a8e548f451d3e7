// Package restic runs the restic program, and defines how Skep lays out its snapshots.
//
// # Layout
//
// The layout is a stored format; docs/contributing/stored-formats.md describes it. A snapshot holds one volume, folder, output
// or state. Its host is the identity of that data, so restic finds its parent wherever the data has moved.
//
// Each run gives its snapshots a mark, and ends with a manifest that has the same one. The marks order the [History]
// without regard to clocks, and show which of the swarms with one cluster ID has written what. Neither is ever
// changed, and the history is correct whether or not old ones are removed.
//
// restic also stores a snapshot when it could not read everything, and cannot know whether a pause has lasted or a
// command has succeeded. A snapshot therefore counts only once [Repository.Commit] has tagged it as whole.
//
// # Running the program
//
// It is the one that came with swarmd, or else the system's from version 0.14. On append-only storage, only the methods
// that exist to delete something fail, with [ErrAppendOnly].
//
// Credentials reach it through its environment and through files in memory, never through arguments. It runs at the
// lowest priority unless tasks are waiting for it, and is interrupted if swarmd dies, so that it removes its lock.
// Commands that only read take no lock, so a restore neither waits for a backup nor blocks one.
package restic
