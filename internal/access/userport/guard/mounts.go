package guard

import (
	"strings"

	"skep/api"
	"skep/internal/access/rights"
	"skep/internal/data/volumedefs"
	"skep/internal/state"
)

func (k *specCheck) mount(path string, m *api.Mount) {
	if !volumedefs.Named(m) {
		k.driver(path+".volume_options.driver_config", m.GetVolumeOptions().GetDriverConfig(), "local")
	}
	k.labels(path+".volume_options.labels", m.GetVolumeOptions().GetLabels())
	k.hostServiceData(path, m)
	switch m.GetType() {
	case api.Mount_TMPFS:
	case api.Mount_BIND:
		k.bind(path+".source", m)
	case api.Mount_VOLUME:
		if volumedefs.Named(m) {
			k.volume(path, m)
		}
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
	case rights.MayBind(k.grants, m.GetSource(), m.GetReadonly()), restricted && k.grants.GetDockerApi():
	case restricted:
		k.require(path, rights.DockerAPIGrant, "")
	case socket:
		k.violate(path, "needs the service label %s=%s", state.DockerAPILabel, state.DockerAPIRead)
		if !k.grants.GetDockerApi() {
			k.require(path, rights.DockerAPIGrant, "")
		}
	case m.GetReadonly():
		k.require(path, rights.BindGrant, source+":ro")
	default:
		k.require(path, rights.BindGrant, source)
	}
}
