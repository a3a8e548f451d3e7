package exec

import "context"

// Persistent is an Executor whose tasks outlive the agent. On startup the agent uses it to remove
// tasks that are missing from its storage.
type Persistent interface {
	// Tasks returns the IDs of all tasks that have resources on this machine.
	Tasks() ([]string, error)
	// Remove kills a task and deletes its resources.
	Remove(ctx context.Context, task string) error
}
