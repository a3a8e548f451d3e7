package guard

import (
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access"
	"skep/store"
)

// checkChange decides whether c may make a change. s already holds it.
func checkChange(c *access.Caller, s *store.Snapshot, change store.Change, onEngines ...*skep.VolumeDefinition) error {
	if c.Role() != skep.Rights_DEPLOY {
		return c.Admit(access.Deployers, "changing a "+change.Kind.String())
	}
	if change.Kind == store.KindResource || change.Kind == store.KindExtension {
		// Only admins can write these directly. This is a handler's own record, such as a revision.
		return nil
	}
	if change.Old != nil && !c.Deploys(subjectOf(s, change.Old).Stack) {
		return c.Admit(access.Admins, "changing a "+change.Kind.String()+" outside the user's stacks")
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
		if old, ok := change.Old.(*api.Service); ok && startsNothingNew(old, o) {
			return nil
		}
		spec = o.GetSpec()
	case *api.Network:
		spec = o.GetSpec()
	case *api.Secret:
		spec = o.GetSpec()
	case *api.Config:
		spec = o.GetSpec()
	default:
		return c.Admit(access.Admins, "writing a "+change.Kind.String())
	}
	return checkSpec(c, s, spec, onEngines...)
}

// startsNothingNew reports whether a write only pauses or resumes what an earlier one began.
func startsNothingNew(old, next *api.Service) bool {
	return proto.Equal(old.GetSpec(), next.GetSpec()) && proto.Equal(old.GetJobStatus(), next.GetJobStatus())
}
