package agent

import (
	"fmt"
	"iter"
	"sync"

	"google.golang.org/protobuf/proto"

	"skep/agent/csi"
	"skep/agent/exec"
	"skep/api"
	"skep/model"
	"skep/model/template"
)

// dependencyStore holds the node's secrets and configs, in memory only.
type dependencyStore struct {
	mu       sync.Mutex
	secrets  map[string]*api.Secret
	configs  map[string]*api.Config
	complete bool // all parts of a complete assignment have arrived
	node     template.Node
}

// finalPartSize is the size in bytes below which a message must be the last part of an assignment.
// A manager starts a new message when the next change would exceed 4 MiB, and no change exceeds
// the raft entry limit of 1.5 MiB. After a larger final part, missing dependencies count as
// pending until the next small message.
const finalPartSize = 2 << 20

// isFinalPart reports whether changes is certain to be the last part of its assignment.
func isFinalPart(changes []*api.AssignmentChange) bool {
	size := 0
	for _, change := range changes {
		size += proto.Size(change)
	}
	return size < finalPartSize
}

// replace swaps the contents atomically, so that a concurrent reader never misses an entry that
// stays assigned. last is false if more parts may follow.
func (s *dependencyStore) replace(secrets map[string]*api.Secret, configs map[string]*api.Config, last bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.secrets, s.configs, s.complete = secrets, configs, last
}

// change applies an incremental update. A nil value deletes its ID.
func (s *dependencyStore) change(secrets map[string]*api.Secret, configs map[string]*api.Config, last bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(&s.secrets, secrets)
	change(&s.configs, configs)
	s.complete = s.complete || last
}

func change[T any](stored *map[string]*T, changes map[string]*T) {
	for id, value := range changes {
		if value == nil {
			delete(*stored, id)
			continue
		}
		if *stored == nil {
			*stored = make(map[string]*T)
		}
		(*stored)[id] = value
	}
}

// holding returns the digest of the contents. whole is false if more parts may follow.
func (s *dependencyStore) holding(hasher *model.AssignmentHasher) (sum model.AssignmentDigest, whole bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, secret := range s.secrets {
		sum = sum.Plus(hasher.Object(id, secret.GetMeta()))
	}
	for id, config := range s.configs {
		sum = sum.Plus(hasher.Object(id, config.GetMeta()))
	}
	return sum, s.complete
}

// secret looks up a secret without a task's access check, for CSI drivers.
func (s *dependencyStore) secret(id string) (*api.Secret, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if secret := s.secrets[id]; secret != nil {
		return secret, nil
	}
	return nil, fmt.Errorf("secret %s not found: the managers have not sent it", id)
}

func (s *dependencyStore) setNode(node template.Node) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.node = node
}

// taskDependencies restricts access to the secrets, configs and volumes that one task references.
type taskDependencies struct {
	deps    *dependencyStore
	volumes *csi.Volumes
	task    *api.Task
}

var _ exec.Dependencies = taskDependencies{}

func (d taskDependencies) Node() template.Node {
	d.deps.mu.Lock()
	defer d.deps.mu.Unlock()
	return d.deps.node
}

func (d taskDependencies) Secret(id string) (*api.Secret, error) {
	return find(d, "secret", id, model.SecretsOf(d.task.GetSpec()), func(v *dependencyStore) map[string]*api.Secret { return v.secrets })
}

func (d taskDependencies) Config(id string) (*api.Config, error) {
	return find(d, "config", id, model.ConfigsOf(d.task.GetSpec()), func(v *dependencyStore) map[string]*api.Config { return v.configs })
}

func find[T any](s taskDependencies, kind, id string, referred iter.Seq[model.Reference], of func(*dependencyStore) map[string]*T) (*T, error) {
	allowed := false
	for reference := range referred {
		allowed = allowed || reference.ID == id
	}
	if !allowed {
		return nil, fmt.Errorf("%s %s is not referenced by task %s", kind, id, s.task.GetId())
	}
	s.deps.mu.Lock()
	defer s.deps.mu.Unlock()
	// A task-specific value from a secret provider takes precedence.
	for _, key := range []string{model.SecretFor(id, s.task.GetId()), id} {
		if value := of(s.deps)[key]; value != nil {
			return value, nil
		}
	}
	err := fmt.Errorf("%s %s not found: the managers have not sent it", kind, id)
	if !s.deps.complete {
		return nil, exec.Temporary(err)
	}
	return nil, err
}
