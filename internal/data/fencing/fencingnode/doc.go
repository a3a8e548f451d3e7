// Package fencingnode stops and locks the containers of the tasks that have ended, and carries out direct stops.
// Package fencing is the leader's side.
package fencingnode
