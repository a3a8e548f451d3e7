package assignments

import (
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/model"
	"skep/store"
)

// dependency identifies a secret or config that a task or volume refers to.
type dependency struct {
	kind store.Kind // KindSecret or KindConfig
	id   string
}

// eachDependency calls yield for every secret and config reference of task, including duplicates.
func (s *Set) eachDependency(task *api.Task, yield func(dependency)) {
	for secret := range model.SecretsOf(task.GetSpec()) {
		yield(dependency{store.KindSecret, s.secretOf(task, secret.ID)})
	}
	for config := range model.ConfigsOf(task.GetSpec()) {
		yield(dependency{store.KindConfig, config.ID})
	}
}

// lookup returns the stored object, or nil if it is missing or its value comes from a driver.
func (d dependency) lookup(snapshot *store.Snapshot) proto.Message {
	switch d.kind {
	case store.KindSecret:
		if secret, ok := snapshot.Secrets.Get(d.id); ok && secret.GetSpec().GetDriver() == nil {
			return secret
		}
	case store.KindConfig:
		if config, ok := snapshot.Configs.Get(d.id); ok {
			return config
		}
	}
	return nil
}

// update returns the change that sends object to the worker.
func (d dependency) update(object proto.Message) *api.AssignmentChange {
	change := &api.AssignmentChange{Assignment: &api.Assignment{}}
	switch object := object.(type) {
	case *api.Secret:
		change.Assignment.Item = &api.Assignment_Secret{Secret: object}
	case *api.Config:
		change.Assignment.Item = &api.Assignment_Config{Config: object}
	}
	return change
}

// remove returns the change that removes the object from the worker.
func (d dependency) remove() *api.AssignmentChange {
	change := &api.AssignmentChange{Assignment: &api.Assignment{}, Action: api.AssignmentChange_REMOVE}
	switch d.kind {
	case store.KindSecret:
		change.Assignment.Item = &api.Assignment_Secret{Secret: &api.Secret{Id: d.id}}
	case store.KindConfig:
		change.Assignment.Item = &api.Assignment_Config{Config: &api.Config{Id: d.id}}
	}
	return change
}
