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
	switch {
	case access.MayBind(k.grants, m.GetSource(), m.GetReadonly()), restricted && k.grants.GetDockerApi():
	case restricted:
		k.require(path, "--allow-docker-api")
	case socket:
		k.violate(path, "needs the service label %s=%s and the grant --allow-docker-api",
			state.DockerAPILabel, state.DockerAPIRead)
	case m.GetReadonly():
		k.require(path, "--allow-bind "+m.GetSource()+":ro")
	default:
		k.require(path, "--allow-bind "+m.GetSource())
	}
}

// volume allows the local volumes of the caller's stacks. Only its name tells whose a volume is.
func (k *specCheck) volume(path string, m *api.Mount) {
	switch name := volumeName(k.service, m); {
	case name == "": // anonymous
	case strings.Contains(name, "{{"):
		k.refuse(path, "with a template other than {{.Service.Name}} and {{.Task.Slot}} could name any volume")
	case !k.caller.MayName(name):
		k.violate(path, "must start with the name of one of the user's stacks and _")
	case k.mayBelongToOthers(name):
		k.refuse(path, "may name a volume of another stack")
	}
}

// volumeName returns the name of a volume as the service's first task sees it.
func volumeName(spec *api.ServiceSpec, m *api.Mount) string {
	if !strings.Contains(m.GetSource(), "{{") {
		return m.GetSource()
	}
	replacer := strings.NewReplacer("{{.Service.Name}}", spec.GetAnnotations().GetName(), "{{.Task.Slot}}", "1")
	return replacer.Replace(strings.ReplaceAll(m.GetSource(), " ", ""))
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
