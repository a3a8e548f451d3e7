package apply

import (
	"slices"

	"skep/api"
	"skep/internal/data/claims"
	"skep/internal/data/volumedefs"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// checkForeignWriters refuses to combine host settings with data to which a deploy user's service may write already.
// The guard refuses only that user's later writes.
func (d *Deployment) checkForeignWriters(s *store.Snapshot, old *api.Service, spec *api.ServiceSpec) error {
	before := old.GetSpec().GetTask()
	for _, m := range lookup.MountsOf(spec.Task) {
		checkedBefore := state.HasPrivilegedSettings(before) && lookup.MountsSource(lookup.MountsOf(before), m.Source)
		if checkedBefore || m.Source == "" || !claims.KindOf(nil, m).IsData() {
			continue
		}
		data := hostData{snapshot: s, spec: spec, mount: m}
		for other := range s.Services.All() {
			if err := d.checkForeignWriter(data, other); err != nil {
				return err
			}
		}
		if err := data.checkEarlierVersions(volumedefs.RemovedSpecs(s)); err != nil {
			return err
		}
	}
	return nil
}

func (d *Deployment) checkForeignWriter(data hostData, other *api.Service) error {
	name := store.NameOf(other)
	if name == data.spec.Annotations.Name {
		return nil // the admin replaces it
	}
	if sent := d.byName[name]; sent != nil {
		if data.writtenBy(sent.Spec) {
			return nil // the admin accepts that it writes there
		}
		return data.checkEarlierVersions(volumedefs.RunningSpecs(data.snapshot, other))
	}
	if user := data.userWritingThrough(other.Spec); user != "" {
		return model.Errorf(model.Precondition, "service %s, which the user %s may have deployed, can write to its data in %.200s, "+
			"and could gain its host settings that way; deploy the two together, or remove that service", name, user, data.mount.Source)
	}
	return data.checkEarlierVersions(volumedefs.PossibleSpecs(data.snapshot, other))
}

// hostData is a volume or folder of a service with host settings.
type hostData struct {
	snapshot *store.Snapshot
	spec     *api.ServiceSpec
	mount    *api.Mount
}

// checkEarlierVersions refuses the specs that write to h, and that old tasks still have or a rollback may bring back.
func (h hostData) checkEarlierVersions(specs []*api.ServiceSpec) error {
	for _, spec := range specs {
		if user := h.userWritingThrough(spec); user != "" {
			return model.Errorf(model.Precondition, "an earlier version of service %s, which the user %s may have deployed, "+
				"can still write to its data in %.200s, and could gain its host settings that way; "+
				"update or remove that service first, and deploy again once its old tasks have stopped",
				spec.GetAnnotations().GetName(), user, h.mount.Source)
		}
	}
	return nil
}

// userWritingThrough returns the name of a user who may have deployed spec, if that can write to h. Otherwise it returns "".
func (h hostData) userWritingThrough(spec *api.ServiceSpec) string {
	if state.HasPrivilegedSettings(spec.GetTask()) || !h.writtenBy(spec) {
		return ""
	}
	for _, u := range collection.Users().All(h.snapshot) {
		if slices.Contains(u.GetRights().GetStacks(), spec.GetAnnotations().GetLabels()[model.StackLabel]) {
			return u.GetName()
		}
	}
	return ""
}

func (h hostData) writtenBy(spec *api.ServiceSpec) bool {
	return slices.ContainsFunc(lookup.MountsOf(spec.GetTask()), func(m *api.Mount) bool {
		return volumedefs.MayChange(m) && volumedefs.Overlap(h.snapshot, h.spec, h.mount, spec, m)
	})
}
