// Package revision stores the revisions of stacks.
//
// A stack has one resource that lists its revisions. The content of each is compressed and split into
// further resources, because a transaction is smaller than a stack may be.
//
// # Guarantees
//
//   - A stack has at most [Kept] revisions, and those from before the backups that [UpdateRetention] keeps. They have at
//     most 16 MiB of content together.
//   - A piece of content exists only while the list has its revision.
//   - Content refers to no object by ID, so it keeps none from being removed.
package revision
