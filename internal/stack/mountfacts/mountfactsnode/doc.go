// Package mountfactsnode tells the leader what the mounts of a deploy would find on this machine: the volumes that images
// declare, the kinds of the host's paths, and the paths that were edited or moved since a task mounted them.
package mountfactsnode
