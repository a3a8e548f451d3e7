package compose

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/distribution/reference"
	"github.com/docker/cli/cli/compose/types"
	"github.com/docker/cli/opts"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"

	"skep/internal/engine/convert"
	"skep/internal/state"
)

// serviceBuilder builds the spec of one service.
type serviceBuilder struct {
	*builder
	types.ServiceConfig
	key    string // services.NAME
	extras *serviceExtras
}

func (b *builder) addService(config types.ServiceConfig) {
	s := serviceBuilder{builder: b, ServiceConfig: config, key: "services." + config.Name, extras: b.extras[config.Name]}
	if !b.deployed(s.Name) {
		b.warnf(b.at(s.key+".profiles"),
			"the service is not deployed, because neither --profile nor COMPOSE_PROFILES selects it")
		return
	}
	dependsOn := b.dependencies(s.Name)
	if s.extras.process == nil {
		s.checkImage()
	}
	if !b.options.Compose {
		s.reportMerge()
	}
	spec, err := convert.ParseServiceSpec(s.spec())
	if err != nil {
		b.failf(s.key, "%w", err)
		return
	}
	if s.extras.process != nil {
		s.makeProcess(spec, s.extras.process)
	} else {
		spec.Annotations.Labels[ImageLabel] = s.Image
	}
	spec.Annotations = state.WithStoredPolicy(spec.Annotations)
	s.addHostSettings(spec)
	s.resolveExclusions(spec)
	record := s.addPin(spec.Task)
	b.measure(s.key, spec)
	_, buildable := b.find(s.key + ".build")
	b.stack.Services = append(b.stack.Services, Service{
		Spec: spec, DependsOn: dependsOn, Source: b.at(s.key),
		Build: s.extras.build, Buildable: buildable || s.extras.build != nil,
		Exposures: s.exposures(), LocalPaths: s.extras.localPaths, CreatablePaths: s.extras.creatable, Mounts: record,
		Loopback: s.extras.loopback, KeepsImage: s.extras.keepsImage, PullsImage: s.extras.pullsImage, NeverPulls: s.extras.neverPulls,
		UpdateOrderUnset: s.Deploy.UpdateConfig != nil && s.Deploy.UpdateConfig.Order == "",
		EmptyFolders:     s.extras.emptyFolders, FolderLayouts: s.extras.folderLayouts,
		Platform:             s.extras.platform,
		MovedFolders:         s.extras.movedFolders,
		PrivateFiles:         s.extras.privateFiles,
		EndpointModeSet:      s.Deploy.EndpointMode != "",
		Restart:              s.extras.restart,
		PortModes:            s.portModes(),
		UnpublishedTargets:   s.unpublishedTargets(),
		Limits:               s.extras.limits,
		ContainerName:        s.extras.containerName,
		HostSettingsComplete: b.options.Compose && !s.extras.droppedHostSettings,
		Unset:                s.unsetVariables(spec.GetTask().GetContainer()),
	})
}

func (s serviceBuilder) checkImage() {
	key := s.key + ".image"
	if s.Image == "" && len(s.unset[key]) == 0 {
		if !s.failed[s.key] { // otherwise the key may be misspelled or invalid
			alternative := "x-skep.process for a native process"
			if s.options.Compose {
				alternative = "build"
			}
			s.failf(s.key, "has no image; set image, or %s", alternative)
		}
	} else if _, err := reference.ParseAnyReference(s.Image); err != nil {
		s.failf(key, "%.200q is not an image: %w", s.Image, err)
	}
}

// spec returns the request of docker stack deploy. Sections that it always sends, even if empty,
// are part of that: their absence would count as a change.
func (s serviceBuilder) spec() swarm.ServiceSpec {
	spec := swarm.ServiceSpec{
		Name: s.serviceName(s.Name), Labels: s.labels(s.Deploy.Labels),
		TaskTemplate: swarm.TaskSpec{
			ContainerSpec: s.container(),
			Networks:      s.attachments(),
			Placement:     s.placement(),
			Resources:     s.resources(),
			RestartPolicy: s.restartPolicy(),
		},
		Mode:           s.mode(),
		UpdateConfig:   updateConfig(s.Deploy.UpdateConfig),
		RollbackConfig: updateConfig(s.Deploy.RollbackConfig),
		EndpointSpec:   s.endpoint(),
	}
	if l := s.Logging; l != nil {
		spec.TaskTemplate.LogDriver = &swarm.Driver{Name: l.Driver, Options: l.Options}
	}
	return spec
}

func (s serviceBuilder) container() *swarm.ContainerSpec {
	c := &swarm.ContainerSpec{
		Image: s.Image, Command: s.Entrypoint, Args: s.Command, Dir: s.WorkingDir, User: s.User,
		Labels: s.labels(s.Labels), Hostname: s.Hostname, DNSConfig: s.dns(), Sysctls: s.Sysctls,
		Init: s.Init, TTY: s.Tty, OpenStdin: s.StdinOpen, ReadOnly: s.ReadOnly, Isolation: container.Isolation(s.Isolation),
		StopSignal: s.StopSignal, StopGracePeriod: types.ConvertDurationPtr(s.StopGracePeriod), Healthcheck: s.healthcheck(),
		Mounts: s.mounts(), Secrets: s.secrets(), Privileges: &swarm.Privileges{},
	}
	c.Configs, c.Privileges.CredentialSpec = s.configs()
	c.CapabilityAdd, c.CapabilityDrop = opts.EffectiveCapAddCapDrop(s.CapAdd, s.CapDrop)
	for name, value := range s.Environment {
		if value != nil {
			name += "=" + *value
		}
		c.Env = append(c.Env, name)
	}
	slices.Sort(c.Env)
	for _, entry := range s.ExtraHosts {
		host, address, _ := strings.Cut(entry, ":")
		c.Hosts = append(c.Hosts, address+" "+host)
	}
	for _, name := range sortedKeys(s.Ulimits) {
		u := s.Ulimits[name]
		c.Ulimits = append(c.Ulimits, &container.Ulimit{Name: name, Soft: int64(cmp.Or(u.Single, u.Soft)), Hard: int64(cmp.Or(u.Single, u.Hard))})
	}
	s.extras.container.apply(c)
	return c
}

func (s serviceBuilder) dns() *swarm.DNSConfig {
	if len(s.DNS)+len(s.DNSSearch) == 0 {
		return nil
	}
	out := &swarm.DNSConfig{Search: s.DNSSearch}
	for _, server := range s.DNS {
		address, err := netip.ParseAddr(server)
		if err != nil {
			s.warnf(s.at(s.key+".dns"), "%.80q is ignored: it is not an IP address", server)
			continue
		}
		out.Nameservers = append(out.Nameservers, address)
	}
	return out
}

func (s serviceBuilder) healthcheck() *container.HealthConfig {
	h := s.HealthCheck
	switch {
	case h == nil:
		return nil
	case h.Disable:
		if len(h.Test) > 0 {
			s.failf(s.key+".healthcheck.disable", "conflicts with test; remove one of them")
		}
		return &container.HealthConfig{Test: []string{"NONE"}}
	}
	return &container.HealthConfig{
		Test:          h.Test,
		Interval:      time.Duration(valueOr(h.Interval, 0)),
		Timeout:       time.Duration(valueOr(h.Timeout, 0)),
		StartPeriod:   time.Duration(valueOr(h.StartPeriod, 0)),
		StartInterval: time.Duration(valueOr(h.StartInterval, 0)),
		Retries:       int(valueOr(h.Retries, 0)),
	}
}

// attachments returns the service's networks, by default each with the service's key as an alias.
func (s serviceBuilder) attachments() []swarm.NetworkAttachmentConfig {
	if s.extras.process != nil {
		return nil
	}
	names := sortedKeys(s.Networks)
	if len(names) == 0 && len(s.extras.host.Networks) == 0 {
		names = []string{defaultNetwork}
	}
	s.usedNetworks = append(s.usedNetworks, names...)
	var out []swarm.NetworkAttachmentConfig
	for _, name := range names {
		declared, ok := s.config.Networks[name]
		if !ok && name != defaultNetwork {
			s.undefined(s.key+".networks", "networks", name, maps.Keys(s.config.Networks))
		}
		own := valueOr(s.Networks[name], types.ServiceNetworkConfig{})
		a := swarm.NetworkAttachmentConfig{Target: s.scoped(name, declared.Name), Aliases: own.Aliases, DriverOpts: own.DriverOpts}
		hasAliases := container.NetworkMode(a.Target).IsUserDefined() // host and bridge have none
		if hasAliases && !s.extras.withoutNameAlias[name] {
			a.Aliases = append(a.Aliases, s.Name)
		}
		if s.options.Compose && name == s.extras.siteNetwork { // all stacks share it, so a short name could lead to another's service
			a.Aliases = nil
		}
		out = append(out, a)
	}
	slices.SortStableFunc(out, func(x, y swarm.NetworkAttachmentConfig) int { return cmp.Compare(x.Target, y.Target) })
	return out
}

func (s serviceBuilder) endpoint() *swarm.EndpointSpec {
	out := &swarm.EndpointSpec{Mode: swarm.ResolutionMode(strings.ToLower(s.Deploy.EndpointMode))}
	for _, p := range s.Ports {
		out.Ports = append(out.Ports, swarm.PortConfig{
			PublishedPort: p.Published, TargetPort: p.Target, Protocol: network.IPProtocol(p.Protocol), PublishMode: swarm.PortConfigPublishMode(p.Mode),
		})
	}
	if s.extras.process == nil { // a process gets the first port in the file as its PORT
		// The leader decides the stored order. This one orders ties as the docker CLI does up to version 28.
		slices.SortFunc(out.Ports, func(x, y swarm.PortConfig) int { return cmp.Compare(x.PublishedPort, y.PublishedPort) })
	}
	return out
}

func valueOr[T any](p *T, fallback T) T {
	if p == nil {
		return fallback
	}
	return *p
}
