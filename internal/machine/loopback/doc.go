// Package loopback serves shipped images to a node's own engine, as a read-only registry.
//
// It stores nothing, and streams each blob from the first manager that has it. A login is the digest and the token
// of one image. The dispatcher sends it with the task and the manager checks it, so the other users of a node can
// read nothing.
package loopback
