// Package swarmds has what the leader's components share for working with the swarmd of each paired machine.
//
// [Ask] is the function that sends a request to one of them. A [Runner] gives each machine a goroutine, so that a machine
// which hangs delays no other. It keeps nothing between two runs, so a new leader starts from the store alone.
package swarmds
