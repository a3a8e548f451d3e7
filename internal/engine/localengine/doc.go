// Package localengine is swarmd's client for the Docker Engine of the same machine.
//
// Besides [Engine], it has what the nodes' halves share to interpret that engine's answers: whether a container belongs to
// a task or to Compose, what it mounts, and where an image came from.
//
// A listing holds what the engine had at one time, and is reused until the engine's events show a change.
// Package inventorynode makes the listings, and package engineevents discards them.
package localengine
