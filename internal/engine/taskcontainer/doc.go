// Package taskcontainer reaches into the containers of the engine's tasks. It runs commands in them, attaches to one-off tasks,
// connects to their ports, and reads their usage and health checks.
//
// A [Finder] returns only containers of tasks, so a manager's request cannot reach any other container.
package taskcontainer
