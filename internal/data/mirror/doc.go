// Package mirror makes an exact copy of a directory or a file over a stream, in passes.
//
// The early passes run while the directory is in use, and bring only the contents of its regular files to the
// receiver, which keeps them by inode number. The last pass runs when nothing writes any more. It sends the
// blocks that still differ, and links the files into a new tree. That tree therefore holds exactly what the
// last pass saw, and renames, deletions and hard links need no bookkeeping.
//
// # Guarantees
//
//   - The copy has the same names, contents, holes, hard links, numeric owners, modes, access and modification
//     times, and extended attributes, which include ACLs. The receiver reads back all that it writes.
//   - A file is compared block by block, unless its ctime proves that it has not changed since it was read.
//   - The last pass fails if the directory changes while it runs.
//   - The sender follows no symbolic link, opens no device and writes nothing, even if the directory changes
//     under it. The receiver writes only below its own directory, whatever it is sent.
//   - Memory does not depend on the number or size of the files.
//   - A pass can be interrupted at any point and repeated.
package mirror
