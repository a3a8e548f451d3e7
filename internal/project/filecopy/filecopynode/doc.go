// Package filecopynode is the node's half of "swarmctl cp". It passes a tar archive to or from the engine's archive API, so
// the image needs no program. It reaches only the containers of tasks, and never opens a path of the container itself.
package filecopynode
