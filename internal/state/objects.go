package state

import (
	"cmp"
	"maps"

	"skep/api"
)

// EncryptionUnchecked reports whether a network skips the check that the manager's kernel can encrypt it.
func EncryptionUnchecked(spec *api.NetworkSpec) bool {
	return spec.GetAnnotations().GetLabels()[EncryptionLabel] == "unchecked"
}

// PrunesImages reports whether automatic image pruning is on.
func PrunesImages(spec *api.ClusterSpec) bool {
	return spec.GetAnnotations().GetLabels()[ImagePruneLabel] == "true"
}

// CheckImagePruneLabel validates the setting in the labels of a cluster.
func CheckImagePruneLabel(labels map[string]string) error {
	return checkChoice(labels, ImagePruneLabel, "true", "false")
}

// NodeName returns the hostname of n, or its ID if it has none. Stop reasons and claims store this name.
func NodeName(n *api.Node) string { return cmp.Or(n.GetDescription().GetHostname(), n.GetId()) }

// FirstVersion returns the name that all versions of a secret or config share. It is the name of the
// first one, which Docker uses too.
func FirstVersion(a *api.Annotations) string {
	return cmp.Or(a.GetLabels()[VersionOfLabel], a.GetName())
}

// LaterVersion returns the annotations of another version of a secret or config.
func LaterVersion(first *api.Annotations, name string) *api.Annotations {
	labels := map[string]string{}
	maps.Copy(labels, first.GetLabels())
	labels[VersionOfLabel] = first.GetName()
	return &api.Annotations{Name: name, Labels: labels}
}

// AsFirstVersion returns the annotations of a secret or config as a stack file declares it under name.
func AsFirstVersion(version *api.Annotations, name string) *api.Annotations {
	labels := maps.Clone(version.GetLabels())
	delete(labels, VersionOfLabel)
	return &api.Annotations{Name: name, Labels: labels}
}
