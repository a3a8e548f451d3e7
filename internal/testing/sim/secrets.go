package sim

import (
	"maps"
	"strings"

	"skep/api"
	"skep/manager/assignments"
	"skep/model"
)

// someSecrets returns random secret options for a service.
func (w *world) someSecrets() string {
	return pick(w, "", "", " secret=x1", " secret=x2", " secret=x2 secret=x3")
}

// syncSecrets applies the secret changes from the agent's assignment set.
func (w *world) syncSecrets(node string) {
	a, s := w.agent(node), w.Store.Read()
	var messages []*api.AssignmentsMessage
	if a.set == nil {
		a.set = assignments.NewSet(node)
		messages = a.set.Complete(s)
	} else {
		messages = a.set.Sync(s)
	}
	for _, m := range messages {
		if m.GetType() == api.AssignmentsMessage_COMPLETE {
			a.secrets = map[string]bool{}
		}
		for _, c := range m.GetChanges() {
			secret := c.GetAssignment().GetSecret()
			switch {
			case secret == nil:
			case c.GetAction() == api.AssignmentChange_REMOVE:
				delete(a.secrets, secret.GetId())
			default:
				a.secrets[secret.GetId()] = true
			}
		}
	}
}

// checkSecrets checks that an agent has exactly the secrets of its live tasks.
func (w *world) checkSecrets(node string) {
	needed := map[string]bool{}
	for t := range w.Store.Read().TasksOn(node) {
		if t.GetStatus().GetState() < api.TaskState_ASSIGNED || ended(t) {
			continue
		}
		for secret := range model.SecretsOf(t.GetSpec()) {
			if _, ok := w.Store.Read().Secrets.Get(secret.ID); ok {
				needed[secret.ID] = true
			}
		}
	}
	if has := w.agent(node).secrets; !maps.Equal(has, needed) {
		w.fail("node %s has the secrets %s, and its tasks need %s", node, strings.Join(sortedKeys(has), ", "), strings.Join(sortedKeys(needed), ", "))
	}
}
