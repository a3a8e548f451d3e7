// Package taskguard stops and locks the containers of the tasks that have ended. Package endedtasks is the leader's side.
package taskguard
