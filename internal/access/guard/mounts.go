package guard

import (
	"slices"
	"strings"

	"skep/api"
	"skep/internal/access"
	"skep/internal/state"
	"skep/model"
)

func (k *specCheck) mount(path string, m *api.Mount) {
	k.driver(path+".volume_options.driver_config", m.GetVolumeOptions().GetDriverConfig(), "local")
	k.labels(path+".volume_options.labels", m.GetVolumeOptions().GetLabels())
	switch m.GetType() {
	case api.Mount_TMPFS:
	case api.Mount_BIND:
		k.bind(path+".source", m)
	case api.Mount_VOLUME:
		k.volume(path+".source", m)
	default:
		k.refuse(path+".type", "other than bind, volume or tmpfs is shared with other stacks")
	}
}

func (k *specCheck) bind(path string, m *api.Mount) {
	socket := m.GetSource() == "/var/run/docker.sock" || m.GetSource() == "/run/docker.sock"
	restricted := socket && state.UsesReadSocket(k.service.GetTask())
	source := m.GetSource()
	if len(source) > 1 {
		source = strings.TrimSuffix(source, "/")
	}
	switch {
	case access.MayBind(k.grants, m.GetSource(), m.GetReadonly()), restricted && k.grants.GetDockerApi():
	case restricted:
		k.require(path, access.DockerAPIGrant, "")
	case socket:
		k.violate(path, "needs the service label %s=%s", state.DockerAPILabel, state.DockerAPIRead)
		if !k.grants.GetDockerApi() {
			k.require(path, access.DockerAPIGrant, "")
		}
	case m.GetReadonly():
		k.require(path, access.BindGrant, source+":ro")
	default:
		k.require(path, access.BindGrant, source)
	}
}

// volume allows a granted volume, and those of the caller's stacks. Only its name tells whose a volume is.
func (k *specCheck) volume(path string, m *api.Mount) {
	switch name := volumeName(k.service, m); {
	case name == "": // anonymous
	case strings.Contains(name, "{{"):
		k.refuse(path, "with a template other than {{.Service.Name}} and {{.Task.Slot}} could name any volume")
	case slices.Contains(k.grants.GetVolumes(), grantName(k.service, m)):
	case !k.caller.MayName(name), k.mayBelongToOthers(name):
		k.require(path+" may name a volume outside the user's stacks, and", access.VolumeGrant, grantName(k.service, m))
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

// volumeName returns the name of a volume as the service's first task sees it.
func volumeName(spec *api.ServiceSpec, m *api.Mount) string {
	return strings.ReplaceAll(grantName(spec, m), access.SlotTemplate, "1")
}

// mayBelongToOthers resolves the ambiguity of names: shop_db_data fits the stacks shop and shop_db.
func (k *specCheck) mayBelongToOthers(name string) bool {
	for other := range k.snapshot.Services.All() {
		stack := other.GetSpec().GetAnnotations().GetLabels()[model.StackLabel]
		if k.caller.Deploys(stack) {
			continue
		}
		fitsBetter := k.caller.MayName(stack) && strings.HasPrefix(name, stack+"_")
		if fitsBetter || mountsVolume(other.GetSpec(), name) || mountsVolume(other.GetPreviousSpec(), name) {
			return true
		}
	}
	return false
}

func mountsVolume(spec *api.ServiceSpec, name string) bool {
	return slices.ContainsFunc(spec.GetTask().GetContainer().GetMounts(), func(m *api.Mount) bool {
		return m.GetType() == api.Mount_VOLUME && volumeName(spec, m) == name
	})
}
