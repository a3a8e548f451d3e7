package guard

import (
	"regexp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/data/volumedefs"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// volume allows a granted volume, and the plain volumes of the caller's stacks.
func (k *specCheck) volume(path string, m *api.Mount) {
	name, source := grantName(k.service, m), path+".source"
	if strings.Contains(strings.ReplaceAll(name, rights.SlotTemplate, ""), "{{") {
		k.refuse(source, "with a template other than {{.Service.Name}} and {{.Task.Slot}} could name any volume")
		return
	}
	names := volumedefs.Names(k.snapshot, k.service, m)
	switch {
	// Only a record can vouch for a definition, because the snapshot already holds this spec.
	case volumedefs.Defines(m) && !volumedefs.Recorded(k.snapshot).Repeated(m, names):
		k.violate(path+".volume_options.driver_config",
			"could reach the host, so an admin must first deploy the volume with exactly this driver and these options")
	case hasVolume(k.caller.Rights, name):
	case k.definitions().Cover(names):
		k.require(source+" names a volume that has a driver or driver options, and", rights.VolumeGrant, name)
	case !k.caller.MayName(name), k.mayBelongToOthers(names):
		k.require(source+" may name a volume outside the user's stacks, and", rights.VolumeGrant, name)
	}
}

// grantName returns the name by which a grant refers to the volume of a mount.
func grantName(spec *api.ServiceSpec, m *api.Mount) string {
	if !strings.Contains(m.GetSource(), "{{") {
		return m.GetSource()
	}
	source := strings.ReplaceAll(m.GetSource(), " ", "")
	return strings.ReplaceAll(source, "{{.Service.Name}}", spec.GetAnnotations().GetName())
}

// mayBelongToOthers resolves the ambiguity of names: shop_db_data fits the stacks shop and shop_db.
func (k *specCheck) mayBelongToOthers(names []string) bool {
	for other := range k.snapshot.Services.All() {
		stack := rights.SubjectOf(other).Stack
		if k.caller.Deploys(stack) {
			continue
		}
		fits := func(name string) bool { return strings.HasPrefix(name, stack+"_") }
		if k.caller.MayName(stack) && slices.ContainsFunc(names, fits) {
			return true
		}
		name := mountOf(k.snapshot, names, other.GetSpec(), other.GetPreviousSpec())
		lent := func(u *skep.User) bool { return hasVolume(u.GetRights(), name) } // its owner keeps it
		if name != "" && !slices.ContainsFunc(deployersOf(k.snapshot, stack), lent) {
			return true
		}
	}
	return false
}

// hasVolume reports whether r grants a volume. A grant for all slots covers the volume of one, which is
// what a one-off job mounts.
func hasVolume(r *skep.Rights, name string) bool {
	return slices.ContainsFunc(r.GetGrants().GetVolumes(), func(grant string) bool {
		anySlot := strings.ReplaceAll(regexp.QuoteMeta(grant), regexp.QuoteMeta(rights.SlotTemplate), `[1-9]\d*`)
		matches, _ := regexp.MatchString("^"+anySlot+"$", name) // the pattern is valid
		return matches || grant == name
	})
}

func deployersOf(s *store.Snapshot, stack string) []*skep.User {
	return slices.DeleteFunc(collection.Users().All(s), func(u *skep.User) bool {
		return !slices.Contains(u.GetRights().GetStacks(), stack)
	})
}

// mountOf returns the grant name of the first mount in specs whose volume may have one of the names, or "".
func mountOf(s *store.Snapshot, names []string, specs ...*api.ServiceSpec) string {
	for _, spec := range specs {
		for _, m := range spec.GetTask().GetContainer().GetMounts() {
			if volumedefs.Named(m) && volumedefs.AnyOverlap(names, volumedefs.Names(s, spec, m)...) {
				return grantName(spec, m)
			}
		}
	}
	return ""
}

// needsEngineVolumes reports whether the outcome of a request can depend on the volumes of the engines.
func needsEngineVolumes(c *rights.Caller, s *store.Snapshot, request proto.Message) bool {
	var specs []*api.ServiceSpec
	if r, ok := request.(interface{ GetSpec() *api.ServiceSpec }); ok {
		specs = append(specs, r.GetSpec())
	}
	var serviceID string
	switch r := request.(type) {
	case *skep.StackPart:
		specs = append(specs, r.GetService().GetSpec())
	case *api.UpdateServiceRequest:
		if r.GetRollback() != api.UpdateServiceRequest_NONE {
			service, _ := s.Services.Get(r.GetServiceId())
			specs = append(specs, service.GetPreviousSpec())
		}
	case *api.RemoveServiceRequest, *skep.ForwardRequest, *skep.PauseRolloutRequest, *skep.SuspendJobRequest,
		*skep.StopRunRequest:
		// These give no access to a volume.
	case interface{ GetTask() *skep.TaskSelector }:
		serviceID = r.GetTask().GetServiceId()
	case interface{ GetServiceId() string }:
		serviceID = r.GetServiceId()
	}
	if service, ok := s.Services.Get(serviceID); ok && c.Sees(rights.SubjectOf(service)) {
		specs = append(specs, volumedefs.RunningSpecs(s, service)...)
	}
	return slices.ContainsFunc(specs, func(spec *api.ServiceSpec) bool {
		return slices.ContainsFunc(spec.GetTask().GetContainer().GetMounts(), func(m *api.Mount) bool {
			return volumedefs.Named(m) && !hasVolume(c.Rights, grantName(spec, m))
		})
	})
}

// reviewDefinitions refuses an admin's new definition of a volume that the service of a deploy user
// already mounts. That service needs no further write to get the volume: a restart on another node will do.
func reviewDefinitions(_ *store.Store, tx *store.Tx, changes []store.Change) error {
	for _, change := range changes {
		old, _ := change.Old.(*api.Service)
		next, _ := change.New.(*api.Service)
		added := volumedefs.In(tx.Snapshot, next.GetSpec())
		if len(added) == 0 {
			continue
		}
		before := slices.Concat(volumedefs.Recorded(tx.Snapshot), volumedefs.In(tx.Snapshot, old.GetSpec()))
		for _, d := range added {
			if slices.ContainsFunc(before, func(known *skep.VolumeDefinition) bool { return known.Name == d.Name }) {
				continue
			}
			if err := checkMountsOf(tx.Snapshot, d, next); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkMountsOf returns an error if a service other than definer mounts the volume for a user without the grant.
func checkMountsOf(s *store.Snapshot, d *skep.VolumeDefinition, definer *api.Service) error {
	for service := range s.Services.All() {
		name := mountOf(s, []string{d.GetName()}, volumedefs.PossibleSpecs(s, service)...)
		if name == "" || service.GetId() == definer.GetId() {
			continue
		}
		for _, u := range deployersOf(s, rights.SubjectOf(service).Stack) {
			if hasVolume(u.GetRights(), name) {
				continue
			}
			return model.Errorf(model.Precondition, "volume %s cannot get a driver or driver options, because service %s "+
				"mounts it, and its user %s would gain access to the storage: choose another name, or allow it with: %s",
				name, store.NameOf(service), u.GetName(),
				rights.GrantCommand(u.GetName(), rights.Grant{Kind: rights.VolumeGrant, Value: name}))
		}
	}
	return nil
}
