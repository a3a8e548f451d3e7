// Package filecopyclient is swarmctl's half of "swarmctl cp". It packs and unpacks local files by the rules of "docker cp".
//
// An archive streams, so the size of a file does not affect memory. A copy succeeds only after the node has confirmed its end.
// An archive from a container is untrusted: whatever its names and links are, nothing outside the destination changes.
package filecopyclient
