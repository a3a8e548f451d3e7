// Package taskguard stops and locks the containers of the tasks that have ended, and carries out direct stops.
// Package endedtasks is the leader's side.
package taskguard
