package dispatcher

import (
	"context"

	"skep/api"
	"skep/store"
)

// Logins supplies the registry logins of tasks.
type Logins interface {
	// Awaits reports whether Fetch must be called before the task is sent. It must not block.
	Awaits(*store.Snapshot, *api.Task) bool
	// Fetch obtains the login that the task awaits, if any. It is called concurrently.
	Fetch(context.Context, *store.Snapshot, *api.Task)
	// Attach returns the task with its login. It must not block or modify the task.
	Attach(*store.Snapshot, *api.Task) *api.Task
}

// attachLogins adds registry logins to the tasks in messages. The stored tasks are not modified.
func (d *Dispatcher) attachLogins(messages []*api.AssignmentsMessage) {
	if d.cfg.Logins == nil {
		return
	}
	snapshot := d.store.Read()
	for _, message := range messages {
		for _, change := range message.GetChanges() {
			item, ok := change.GetAssignment().GetItem().(*api.Assignment_Task)
			if ok && change.GetAction() == api.AssignmentChange_UPDATE {
				item.Task = d.cfg.Logins.Attach(snapshot, item.Task)
			}
		}
	}
}
