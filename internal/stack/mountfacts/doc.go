// Package mountfacts finds out what a stack's specs do not say about its data: which paths its images declare with
// VOLUME, and what the sources of its bind mounts are on each node.
//
// The results become part of the request, so package apply decides from them without waiting for a node or a registry,
// and a new leader continues a deploy with the same decisions. What cannot be found out is left out, and is no error.
package mountfacts
