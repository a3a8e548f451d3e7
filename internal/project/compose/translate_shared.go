package compose

import (
	"cmp"
	"strings"

	spec "github.com/compose-spec/compose-go/v2/types"
)

// This file translates network_mode: service:NAME. The named service is the owner of the network, and the other its client.

// linkSharedNetworks must precede the translation of the services, because a client changes its owner.
func (t *translator) linkSharedNetworks(services map[string]serviceTranslator) {
	if t.dropsHostSettings() {
		return
	}
	all := t.project.AllServices() // selecting the profile of a client must not restart its owner
	for _, name := range sortedKeys(all) {
		owner, isActive := services[ownerOf(all, name)]
		if !isActive {
			continue
		}
		owner.extras.host.SharesNetwork = true
		if client, isActive := services[name]; isActive {
			client.joinNetworkOf(owner)
		}
	}
}

// ownerOf follows network_mode to a service with a network of its own. It returns "" if there is no such other service.
func ownerOf(all spec.Services, client string) string {
	name := client
	for range all { // any longer chain is a cycle
		kind, target, shares := strings.Cut(all[name].NetworkMode, ":")
		switch {
		case !shares && name == client:
			return ""
		case !shares:
			return name
		case kind == "container":
			target = withContainerName(all, target)
		}
		if _, exists := all[target]; !exists {
			return ""
		}
		name = target
	}
	return ""
}

func withContainerName(all spec.Services, containerName string) string {
	for name, s := range all {
		if s.ContainerName == containerName && containerName != "" {
			return name
		}
	}
	return ""
}

// joinNetworkOf makes s a client. It gets an isolated network later, which its container never joins.
func (s serviceTranslator) joinNetworkOf(owner serviceTranslator) {
	s.checkSharing(owner)
	dependency, declared := s.DependsOn[owner.Name]
	if !declared {
		dependency = spec.ServiceDependency{Condition: string(Started), Required: true}
	}
	if s.DependsOn == nil {
		s.DependsOn = spec.DependsOnConfig{}
	}
	dependency.Restart = false // a client always follows its owner
	s.DependsOn[owner.Name] = dependency
	s.extras.host.NetworkOf = s.serviceName(owner.Name)
	s.extras.host.AfterHealthy = Condition(dependency.Condition) == Healthy
	if _, isSite := s.siteSettings(); isSite {
		owner.joinProxyNetwork(join(s.key, extensionKey))
	}
}

// checkSharing refuses what Docker would, and the modes in which a client has no single owner on its node.
func (s serviceTranslator) checkSharing(owner serviceTranslator) {
	for setting, used := range map[string]bool{"ports": len(s.Ports) > 0, "dns": len(s.DNS) > 0, "extra_hosts": len(s.ExtraHosts) > 0} {
		if used {
			s.failf(join(s.key, setting), "the service uses the network of %s; move this setting there", owner.Name)
		}
	}
	s.Ports = nil
	own, others := valueOr(s.Deploy, spec.DeployConfig{}), valueOr(owner.Deploy, spec.DeployConfig{})
	switch key := s.key + ".network_mode"; {
	case s.awaited[owner.Name] || strings.HasSuffix(others.Mode, "-job"):
		s.failf(key, "%s is a job, whose network ends with it; name a service that keeps running", owner.Name)
	case valueOr(cmp.Or(owner.Scale, others.Replicas), 1) > 1:
		s.failf(key, "%s has several replicas, each with a network of its own; give it one", owner.Name)
	case strings.HasPrefix(own.Mode, "global") != strings.HasPrefix(others.Mode, "global"):
		s.failf(key, "the service must run wherever %s does; make both global, or neither", owner.Name)
	}
}

// dropSharedNetwork reports a network_mode that names no service whose network s can get.
func (s serviceTranslator) dropSharedNetwork(mode string) {
	key, inProject := s.key+".network_mode", ownerOf(s.project.AllServices(), s.Name) != ""
	ignored := "ignored: the service gets an internal network of its own, so that no traffic bypasses %.80s"
	switch {
	case inProject && s.dropsHostSettings():
		s.extras.droppedHostSettings = true
		s.warnf(s.at(key), ignored+"; it works without --ignore-unsupported", mode)
	case s.options.IgnoreUnsupported:
		s.warnf(s.at(key), ignored, mode)
	default:
		s.failf(key, "%.80s is no active service of this project with a network of its own; "+
			"put both services into one project, and write network_mode: service:NAME", mode)
	}
}
