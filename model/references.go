package model

import (
	"iter"

	"skep/api"
)

// Reference identifies a secret or config used by a task. Name is empty for resource references.
type Reference struct{ ID, Name string }

// SecretsOf yields the secrets in spec's container and resource references, possibly with
// duplicates.
func SecretsOf(spec *api.TaskSpec) iter.Seq[Reference] {
	return func(yield func(Reference) bool) {
		for _, s := range spec.GetContainer().GetSecrets() {
			if !yield(Reference{s.GetSecretId(), s.GetSecretName()}) {
				return
			}
		}
		yieldResources(spec, api.ResourceType_SECRET, yield)
	}
}

// ConfigsOf is like SecretsOf for configs.
func ConfigsOf(spec *api.TaskSpec) iter.Seq[Reference] {
	return func(yield func(Reference) bool) {
		for _, c := range spec.GetContainer().GetConfigs() {
			if !yield(Reference{c.GetConfigId(), c.GetConfigName()}) {
				return
			}
		}
		yieldResources(spec, api.ResourceType_CONFIG, yield)
	}
}

// SecretFor returns the ID of a driver-provided secret that is specific to one task.
func SecretFor(secret, task string) string { return secret + "." + task }

func yieldResources(spec *api.TaskSpec, of api.ResourceType, yield func(Reference) bool) {
	for _, r := range spec.GetResourceReferences() {
		if r.GetResourceType() == of && !yield(Reference{ID: r.GetResourceId()}) {
			return
		}
	}
}
