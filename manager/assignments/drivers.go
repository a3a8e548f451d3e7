package assignments

import (
	"maps"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/model"
	"skep/store"
)

// Lacking returns the tasks, by ID, that are waiting for driver-backed secrets or a login. The caller
// fetches them and calls Provide. The map belongs to the set and is valid until the next call.
func (s *Set) Lacking() map[string]*api.Task { return s.lacking }

// Provide supplies all the driver-backed secrets that a task is waiting for. A shared secret has the ID
// of the stored secret, and a per-task secret the ID from model.SecretFor. Each is kept until the last
// task that needs it exits. Provide does nothing if the task is no longer waiting.
func (s *Set) Provide(snapshot *store.Snapshot, task string, secrets []*api.Secret) []*api.AssignmentsMessage {
	if s.lacking[task] == nil {
		return nil
	}
	if a := s.tasks[task]; a != nil {
		s.release(a) // its secret IDs may change to per-task IDs
	}
	if s.provided == nil {
		s.provided = make(map[string]*api.Secret)
	}
	for _, secret := range secrets {
		s.provided[secret.GetId()] = secret
	}
	for id, waits := range maps.Clone(s.lacking) { // other tasks may share these secrets
		s.put(snapshot, id, waits)
	}
	return s.diff(snapshot)
}

// awaitsSecrets reports whether task needs a driver-backed secret that has not been provided. Running
// and stopping tasks need none.
func (s *Set) awaitsSecrets(snapshot *store.Snapshot, task *api.Task) bool {
	if task.GetStatus().GetState() >= api.TaskState_RUNNING || !model.Wanted(task.GetDesiredState()) {
		return false
	}
	for ref := range model.SecretsOf(task.GetSpec()) {
		secret, ok := snapshot.Secrets.Get(ref.ID)
		if ok && secret.GetSpec().GetDriver() != nil && s.provided[s.secretOf(task, ref.ID)] == nil {
			return true
		}
	}
	return false
}

func (s *Set) awaitsLogin(snapshot *store.Snapshot, task *api.Task) bool {
	return s.AwaitsLogin != nil && s.AwaitsLogin(snapshot, task)
}

// secretOf returns the ID under which a task's secret is sent to the worker.
func (s *Set) secretOf(task *api.Task, id string) string {
	if len(s.provided) > 0 {
		if own := model.SecretFor(id, task.GetId()); s.provided[own] != nil {
			return own
		}
	}
	return id
}

// find returns the provided or stored object for n, or nil.
func (s *Set) find(snapshot *store.Snapshot, n dependency) proto.Message {
	if n.kind == store.KindSecret && s.provided[n.id] != nil {
		return s.provided[n.id]
	}
	return n.lookup(snapshot)
}
