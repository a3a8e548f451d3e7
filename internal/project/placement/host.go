package placement

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"skep/api"
	"skep/internal/data/claims"
	"skep/internal/service/fit"
	"skep/internal/state"
	"skep/store"
)

// HostUse is something of its machine that a service uses. Another machine would give it something else.
type HostUse struct {
	Kind HostUseKind
	// Path is the source of a bind mount.
	Path string
	// Port is the number of a host port.
	Port uint32
}

// HostUseKind says how a service uses its machine.
type HostUseKind int

// The kinds of HostUse.
const (
	HostNetwork HostUseKind = iota
	HostGateway
	HostPath
	HostPort
)

// String names the use in the words of a Compose file.
func (u HostUse) String() string {
	switch u.Kind {
	case HostNetwork:
		return "network_mode: host"
	case HostGateway:
		return "host-gateway"
	case HostPort:
		return fmt.Sprint("port ", u.Port)
	}
	return u.Path
}

// HostUses returns what svc uses of its machine. That is not the question of [claims.KindOf]: a service that reads
// /var/log has no data, but must stay.
func (w Swarm) HostUses(svc *api.Service) []HostUse {
	var uses []HostUse
	task := svc.GetSpec().GetTask()
	if slices.ContainsFunc(task.GetNetworks(), w.isHostNetwork) {
		uses = append(uses, HostUse{Kind: HostNetwork})
	}
	namesGateway := func(entry string) bool { return strings.HasPrefix(entry, "host-gateway ") }
	if slices.ContainsFunc(task.GetContainer().GetHosts(), namesGateway) {
		uses = append(uses, HostUse{Kind: HostGateway})
	}
	if ports := fit.NeedsOf(nil, svc.GetSpec().GetEndpoint().GetPorts()).Ports; len(ports) > 0 { // DNS points at the machine
		uses = append(uses, HostUse{Kind: HostPort, Port: ports[0].Number})
	}
	paths := boundPaths(svc.GetSpec())
	if len(paths) == 0 {
		return uses
	}
	onNetwork := recordOf(w.s, claims.StackOf(svc)).NetworkPaths
	for _, source := range paths {
		if !slices.Contains(onNetwork, source) {
			uses = append(uses, HostUse{Kind: HostPath, Path: source})
		}
	}
	return uses
}

// isHostNetwork accepts a name too, which is what a spec has before a deploy writes it.
func (w Swarm) isHostNetwork(a *api.NetworkAttachmentConfig) bool {
	network, exists := w.s.Networks.Get(a.Target)
	return a.Target == "host" || exists && store.NameOf(network) == "host"
}

// boundPaths returns the sources of the bind mounts of spec that differ from one machine to the next.
func boundPaths(spec *api.ServiceSpec) []string {
	var paths []string
	for _, m := range spec.GetTask().GetContainer().GetMounts() {
		if m.Type == api.Mount_BIND && !isAlikeEverywhere(spec, m.Source) && !slices.Contains(paths, m.Source) {
			paths = append(paths, m.Source)
		}
	}
	return paths
}

func isAlikeEverywhere(spec *api.ServiceSpec, source string) bool {
	if path.Base(source) == "docker.sock" { // every manager serves the same swarm on the read-only socket
		return spec.GetAnnotations().GetLabels()[state.DockerAPILabel] == state.DockerAPIRead
	}
	alike := []string{"/etc/localtime", "/etc/timezone", "/usr/share/zoneinfo", "/etc/ssl/certs"}
	return slices.ContainsFunc(alike, func(dir string) bool { return claims.Within(source, dir) })
}
