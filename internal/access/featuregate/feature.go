package featuregate

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/sys/version"
	"skep/store"
)

// Feature is a row of the table.
type Feature struct {
	// Name is the subject of the feature's errors. Plural selects the verb.
	Name   string
	Plural bool

	// RPCs are the skep.v1 methods to which the rules apply. OpenRPCs are always served: they read
	// the feature's data or switch it off.
	RPCs, OpenRPCs []RPC
	// Settings are the labels with which users turn the feature on, in any kind of spec.
	Settings []string
	// Labels and Kinds are the labels and resource kinds that Skep itself writes.
	Labels, Kinds []string
	// Requested, if set, reports whether a request uses the feature other than by RPC or setting.
	Requested func(request proto.Message) bool
	// Stored, if set, describes the objects that use the feature other than by label or kind.
	Stored func(*store.Snapshot) []string
	// Describe, if set, names a resource of one of Kinds for an operator who must remove it. It returns
	// "" for a resource that is deleted together with the others.
	Describe func(*api.Resource) string

	Trial TrialRule
	// Because tells users why Docker managers rule the feature out.
	Because string

	Revert RevertRule

	// Since is set if the feature stores something that a manager of the release before would mishandle. The leader
	// then refuses its requests until every manager runs that release. The release after it removes the value.
	Since version.Release
}

// TrialRule says what happens to a request while the swarm has Docker managers. It does not depend
// on which manager leads.
type TrialRule int

const (
	// RefusedInTrial rejects the request.
	RefusedInTrial TrialRule = iota
	// AllowedInTrial serves it. The feature may have no effect while a Docker manager leads.
	AllowedInTrial
)

// RevertRule says what happens to stored data when the swarm is handed back to Docker.
type RevertRule int

const (
	// BlocksRevert makes the operator remove every object that uses the feature first.
	BlocksRevert RevertRule = iota
	// IgnoredByDocker leaves the data, if there is any, in place and without effect.
	IgnoredByDocker
	// ConvertedOnRevert has the revert translate the data for Docker.
	ConvertedOnRevert
)

// usedBy reports whether a request uses f through its contents.
func (f *Feature) usedBy(request proto.Message) bool {
	if f.Requested != nil && f.Requested(request) {
		return true
	}
	return hasLabel(annotationsOf(request), f.Settings)
}

// annotationsOf returns the annotations of the spec that a request would store, or nil.
func annotationsOf(request proto.Message) *api.Annotations {
	switch r := request.(type) {
	case interface{ GetSpec() *api.NetworkSpec }:
		return r.GetSpec().GetAnnotations()
	case interface{ GetSpec() *api.NodeSpec }:
		return r.GetSpec().GetAnnotations()
	case interface{ GetSpec() *api.SecretSpec }:
		return r.GetSpec().GetAnnotations()
	case interface{ GetSpec() *api.ConfigSpec }:
		return r.GetSpec().GetAnnotations()
	case interface{ GetSpec() *api.VolumeSpec }:
		return r.GetSpec().GetAnnotations()
	case interface{ GetSpec() *api.ClusterSpec }:
		return r.GetSpec().GetAnnotations()
	}
	return serviceSpecOf(request).GetAnnotations()
}

// serviceSpecOf returns the spec that a request would store, or nil.
func serviceSpecOf(request proto.Message) *api.ServiceSpec {
	if r, ok := request.(interface{ GetSpec() *api.ServiceSpec }); ok {
		return r.GetSpec()
	}
	return nil
}

func hasLabel(a *api.Annotations, keys []string) bool {
	return slices.ContainsFunc(keys, func(key string) bool {
		_, ok := a.GetLabels()[key]
		return ok
	})
}
