package guard

import (
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/state"
	"skep/store"
)

// checkChange decides whether c may make a change. s already holds it.
func checkChange(c *rights.Caller, s *store.Snapshot, change store.Change, onEngines ...*skep.VolumeDefinition) error {
	if c.Role() != skep.Rights_DEPLOY {
		return c.Admit(rights.Deployers, "changing a "+change.Kind.String())
	}
	if change.Kind == store.KindResource || change.Kind == store.KindExtension {
		// Only admins can write these directly. This is a handler's own record, such as a revision.
		return nil
	}
	if change.Old != nil && !c.Deploys(subjectOf(s, change.Old).Stack) {
		return c.Admit(rights.Admins, "changing a "+change.Kind.String()+" outside the user's stacks")
	}
	if old, ok := change.Old.(*api.Service); ok {
		if err := checkHostService(c, old); err != nil {
			return err
		}
	}
	var spec proto.Message
	switch o := change.New.(type) {
	case nil:
		return nil
	case *api.Service:
		old, exists := change.Old.(*api.Service)
		if exists && startsNothingNew(old, o) {
			return nil
		}
		if err := checkWeights(c, s, old, o.GetSpec()); err != nil {
			return err
		}
		spec = withoutKeptUpdates(o.GetSpec(), old)
	case *api.Network:
		spec = o.GetSpec()
	case *api.Secret:
		spec = o.GetSpec()
	case *api.Config:
		spec = o.GetSpec()
	default:
		return c.Admit(rights.Admins, "writing a "+change.Kind.String())
	}
	return checkSpec(c, s, spec, onEngines...)
}

// withoutKeptUpdates returns spec without the settings of automatic updates that old, which may be nil, already has. An
// admin has chosen those, and a rollback gives them to every revision.
func withoutKeptUpdates(spec *api.ServiceSpec, old *api.Service) *api.ServiceSpec {
	spec = proto.CloneOf(spec)
	labels := spec.GetAnnotations().GetLabels()
	for _, key := range state.AutoUpdateLabels() {
		if value, isSet := old.GetSpec().GetAnnotations().GetLabels()[key]; isSet && value == labels[key] {
			delete(labels, key)
		}
	}
	return spec
}

// startsNothingNew reports whether a write only pauses or resumes what an earlier one began.
func startsNothingNew(old, next *api.Service) bool {
	return proto.Equal(old.GetSpec(), next.GetSpec()) && proto.Equal(old.GetJobStatus(), next.GetJobStatus())
}
