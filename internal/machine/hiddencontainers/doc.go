// Package hiddencontainers keeps a Docker Engine from deleting the containers of its tasks, with their files and logs,
// when it stops.
//
// The engine's agent deletes them by name. So [Hide] gives them a prefix before the engine stops, and a [Revealer] takes
// it away when the leader says so. The name still ends with the task's ID, so swarmd knows the container meanwhile.
package hiddencontainers
