package compose

import (
	"cmp"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	spec "github.com/compose-spec/compose-go/v2/types"

	"skep/internal/state"
)

// This file corrects the settings that a swarm accepts, but with which it behaves differently than Compose.

// DefaultStartPeriod is supplied to a project's health check that has none, because a swarm replaces an unhealthy task.
const DefaultStartPeriod = state.DefaultStartPeriod

func (s serviceTranslator) translateHealthCheck() {
	h := s.HealthCheck
	if h == nil || h.Disable || slices.Equal(h.Test, []string{"NONE"}) {
		return
	}
	old := s.swarm.Services[s.serviceName(s.Name)]
	reruns := old != nil && strings.HasSuffix(s.Deploy.Mode, "-job") &&
		old.GetTask().GetContainer().GetHealthcheck().GetStartPeriod().AsDuration() == 0
	if h.StartPeriod == nil && !reruns {
		h.StartPeriod = new(spec.Duration(DefaultStartPeriod))
	}
	replicas := valueOr(cmp.Or(s.Scale, s.Deploy.Replicas), 1)
	resolvesOwnNames := cmp.Or(s.Deploy.Mode, "replicated") == "replicated" && replicas <= 1
	if resolvesOwnNames {
		return
	}
	for _, name := range []string{s.Name, s.ContainerName} {
		asHost := regexp.MustCompile(`(://|@|-h ?|--host[= ])` + regexp.QuoteMeta(name) + `([:/ '"]|$)`)
		if name != "" && name != s.Hostname && s.extras.host.String() == "" && asHost.MatchString(strings.Join(h.Test, " ")) {
			s.note("healthcheck", "in a swarm, the name %s leads only to tasks that are healthy already, "+
				"so this check cannot pass; use localhost", name)
		}
	}
}

func (s serviceTranslator) translatePullPolicy() {
	switch s.PullPolicy {
	case spec.PullPolicyMissing, spec.PullPolicyIfNotPresent, spec.PullPolicyNever:
		s.extras.neverPulls = s.PullPolicy == spec.PullPolicyNever
		s.extras.keepsImage, s.PullPolicy = true, ""
	case spec.PullPolicyAlways:
		s.extras.pullsImage, s.PullPolicy = true, ""
	}
}

// translatePlatform takes the platform of a service that has no build.
func (s serviceTranslator) translatePlatform() {
	if s.Platform == "" {
		return
	}
	s.note("platform", "it is emulated only if the image has the platform of no machine; otherwise each machine runs the image for its own")
	s.extras.platform, s.Platform = s.Platform, ""
}

var dockerProvider = regexp.MustCompile(`(?i)(--providers\.docker|TRAEFIK_PROVIDERS_DOCKER)([._ ]|=true|$)`)

var swarmProvider = regexp.MustCompile(`(?i)(--providers\.swarm|TRAEFIK_PROVIDERS_SWARM|providers.docker.swarmmode)`)

// traefikProviders reports which providers a service enables in its command and its environment.
func (s serviceTranslator) traefikProviders() (docker, swarm bool) {
	settings := strings.Join(slices.Concat([]string(s.Command), s.Environment.ToMapping().Values()), " ")
	docker = dockerProvider.MatchString(settings) && !strings.Contains(strings.ToLower(settings), "swarmmode")
	return docker, swarmProvider.MatchString(settings)
}

// adviseOnSwarmProvider is for a service that is reached on overlays, where Traefik needs that provider.
func (s serviceTranslator) adviseOnSwarmProvider() {
	if docker, _ := s.traefikProviders(); docker {
		s.note("command", "Traefik's docker provider sees only one node, and drops a router that two replicas share; "+
			"use --providers.swarm")
	}
	for _, label := range sortedKeys(s.extras.guessedPorts) {
		if port := s.extras.guessedPorts[label]; port == 0 {
			s.note("labels", "Traefik's swarm provider cannot find the service's port, and will answer 404; add the label %s", label)
		} else {
			s.informf(s.key+".labels", "Traefik gets port %d, the lowest in expose and ports; to choose another, add the label %s", port, label)
		}
	}
}

// checkProviderOnLocalNetwork refuses a Traefik that could route to nothing.
func (s serviceTranslator) checkProviderOnLocalNetwork() {
	docker, swarm := s.traefikProviders()
	if swarm && !docker && len(s.Networks) == 0 {
		s.failf(s.key+".command", "Traefik's swarm provider cannot route on the local network %s; "+
			"use --providers.docker, or follow \"Change to an overlay\" in docs/local-networks.md", s.extras.host.Networks[0].Name)
	}
}

// addTraefikPorts supplies the port that Traefik's docker provider would choose, and its swarm provider cannot.
func (s serviceTranslator) addTraefikPorts() {
	if s.Labels["traefik.enable"] == "false" {
		return
	}
	hasPort := map[string]bool{} // by Traefik service, such as traefik.http.services.web
	routed := map[string]bool{}  // by protocol
	for key := range s.Labels {
		parts := strings.SplitN(key, ".", 5)
		if len(parts) < 5 || parts[0] != "traefik" {
			continue
		}
		service, setting := strings.Join(parts[:4], "."), strings.ToLower(parts[4])
		if parts[2] == "services" {
			hasPort[service] = hasPort[service] || setting == "loadbalancer.server.port" || setting == "loadbalancer.server.url"
		}
		routed[parts[1]] = routed[parts[1]] || parts[2] == "routers"
	}
	for protocol, used := range routed {
		prefix := "traefik." + protocol + ".services."
		if used && !slices.ContainsFunc(sortedKeys(hasPort), func(name string) bool { return strings.HasPrefix(name, prefix) }) {
			hasPort[prefix+strings.NewReplacer("_", "-", ".", "-").Replace(s.Name+"-"+s.name)] = false
		}
	}
	s.extras.guessedPorts = map[string]int{}
	for _, service := range sortedKeys(hasPort) {
		if hasPort[service] {
			continue
		}
		label, port := service+".loadbalancer.server.port", s.lowestPort()
		s.extras.guessedPorts[label] = port
		if port != 0 {
			s.Deploy.Labels[label] = strconv.Itoa(port)
		}
	}
}

// containerPorts returns the ports in expose and ports, such as 80 or 53/udp.
func (s serviceTranslator) containerPorts() []string {
	entries := slices.Clone([]string(s.Expose))
	for _, p := range s.Ports {
		entries = append(entries, fmt.Sprintf("%d/%s", p.Target, p.Protocol))
	}
	return entries
}

func (s serviceTranslator) lowestPort() (lowest int) {
	for _, entry := range s.containerPorts() {
		var port int
		if _, err := fmt.Sscanf(entry, "%d", &port); err == nil {
			lowest = min(cmp.Or(lowest, port), port)
		}
	}
	return lowest
}

// addLoopbackPort asks for a port that swarmd can serve, and reports whether p is one.
func (s serviceTranslator) addLoopbackPort(p spec.ServicePortConfig, published string) bool {
	ip, _ := netip.ParseAddr(strings.Trim(p.HostIP, "[]"))
	number, _ := strconv.ParseUint(published, 10, 16)
	if number == 0 || cmp.Or(p.Protocol, "tcp") != "tcp" {
		return false
	}
	port := state.LoopbackPort{Listen: netip.AddrPortFrom(ip.Unmap(), uint16(number)), Target: uint16(p.Target)}
	s.extras.loopback = append(s.extras.loopback, port)
	return true
}

const unservedLoopback = "loopback ports are not published, because a swarm would open them on all addresses; " +
	"use 'swarmctl service port-forward %s %s'"

// UnservedLoopback returns the warning for a service whose loopback ports no node serves.
func UnservedLoopback(service string, first state.LoopbackPort) string {
	return fmt.Sprintf(unservedLoopback, service, fmt.Sprintf("%d:%d", first.Listen.Port(), first.Target))
}
