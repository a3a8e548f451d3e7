// Package snap reads and writes raft snapshot files. A file is named by the index of
// its last entry, as 16 hexadecimal digits and ".snap".
//
// A file is a header and frames from package seal, numbered from 0. The first frame
// holds the [Meta], and each later one up to 256 KiB of state. Only the last frame has
// tag 1, which makes truncation detectable. Frames are streamed, so memory use does not
// depend on the size of the state.
//
// A file gets its final name only once it is durable. [Reader] returns only
// authenticated data, and returns io.EOF only after the last frame.
package snap
