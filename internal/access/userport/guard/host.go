package guard

import (
	"slices"

	"google.golang.org/protobuf/reflect/protoreflect"

	"skep/api"
	"skep/internal/access/rights"
	"skep/internal/data/claims"
	"skep/internal/data/volumedefs"
	"skep/internal/state"
	"skep/store"
)

// Host settings amount to root on a node. No grant allows them, or a way to decide what such a service runs.

// onlyRepeatsPorts reports whether a value of the label with the host settings opens nothing but the ports of its service,
// each of which needs a grant.
func onlyRepeatsPorts(settings string) bool {
	h, err := state.ParseHostSettings(settings)
	return err == nil && h.OnlyExposes()
}

// isPlaceholderSysctl reports whether a field holds only the sysctl that accompanies that label.
func isPlaceholderSysctl(m protoreflect.Message, field protoreflect.FieldDescriptor) bool {
	c, isContainer := m.Interface().(*api.ContainerSpec)
	if !isContainer || field.Name() != "sysctls" {
		return false
	}
	_, has := c.Sysctls[state.PlaceholderSysctl]
	return has && len(c.Sysctls) == 1 && onlyRepeatsPorts(c.Labels[state.HostSettingsLabel])
}

// checkHostService refuses any change to an existing service with host settings, including one that removes them.
func checkHostService(c *rights.Caller, svc *api.Service) error {
	if !state.HasPrivilegedSettings(svc.GetSpec().GetTask()) {
		return nil
	}
	return c.Admit(rights.Admins, "changing or running a service with devices or other host settings")
}

// hostServiceData refuses a mount through which the caller could write to the data of such a service.
func (k *specCheck) hostServiceData(path string, m *api.Mount) {
	if !volumedefs.MayChange(m) || state.HasPrivilegedSettings(k.service.GetTask()) {
		return
	}
	specs := volumedefs.RemovedSpecs(k.snapshot)
	for other := range k.snapshot.Services.All() {
		specs = append(specs, volumedefs.PossibleSpecs(k.snapshot, other)...)
	}
	for _, spec := range specs {
		if state.HasPrivilegedSettings(spec.GetTask()) && sharesData(k.snapshot, k.service, m, spec) {
			k.refuse(path, hostDataRefusal(m))
			return
		}
	}
}

func hostDataRefusal(m *api.Mount) string {
	if m.GetReadonly() {
		return "lacks nocopy (write the mode as ro,nocopy), so its image can fill a volume of a service with devices or other host settings"
	}
	return "writes to the data of a service with devices or other host settings"
}

// sharesData reports whether the mount m of a spec overlaps with a volume or a folder of another.
func sharesData(s *store.Snapshot, spec *api.ServiceSpec, m *api.Mount, other *api.ServiceSpec) bool {
	return slices.ContainsFunc(other.GetTask().GetContainer().GetMounts(), func(o *api.Mount) bool {
		return claims.KindOf(nil, o).IsData() && volumedefs.Overlap(s, spec, m, other, o)
	})
}
