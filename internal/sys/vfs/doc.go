// Package vfs abstracts the file system for data that must survive a crash.
//
// [FS] and [File] have these durability rules:
//
//   - File content is durable once [File.Sync] returns nil.
//   - Creating, renaming or removing a file is durable once [FS.SyncDir] on its
//     directory returns nil.
//   - After a failed Sync, all unsynced writes may be lost even if a later Sync
//     succeeds, because the kernel may have dropped the pages. The caller must stop
//     using the file.
//
// [OS] is the real file system. [Mem] is an in-memory one that simulates power loss,
// I/O errors, a full disk and slow syncs. Both pass the suite in package vfstest.
//
// Names are slash-separated paths. FS and File are safe for concurrent use.
package vfs
