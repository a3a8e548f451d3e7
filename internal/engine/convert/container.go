package convert

import (
	"net/netip"
	"slices"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/swarm"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"skep/api"
)

var isolations = enum[api.ContainerSpec_Isolation, container.Isolation]{
	api.ContainerSpec_ISOLATION_DEFAULT: container.IsolationDefault,
	api.ContainerSpec_ISOLATION_PROCESS: container.IsolationProcess,
	api.ContainerSpec_ISOLATION_HYPERV:  container.IsolationHyperV,
}

func containerSpec(c *api.ContainerSpec) *swarm.ContainerSpec {
	out := &swarm.ContainerSpec{
		Image:           c.Image,
		Labels:          c.Labels,
		Command:         c.Command,
		Args:            c.Args,
		Hostname:        c.Hostname,
		Env:             c.Env,
		Dir:             c.Dir,
		User:            c.User,
		Groups:          c.Groups,
		Privileges:      privileges(c.Privileges),
		StopSignal:      c.StopSignal,
		TTY:             c.Tty,
		OpenStdin:       c.OpenStdin,
		ReadOnly:        c.ReadOnly,
		Mounts:          each(c.Mounts, containerMount),
		StopGracePeriod: optionalDuration(c.StopGracePeriod),
		Healthcheck:     healthcheck(c.Healthcheck),
		Hosts:           c.Hosts,
		Secrets:         each(c.Secrets, secretReference),
		Configs:         each(c.Configs, configReference),
		Isolation:       isolations[c.Isolation],
		Sysctls:         c.Sysctls,
		CapabilityAdd:   c.CapabilityAdd,
		CapabilityDrop:  c.CapabilityDrop,
		OomScoreAdj:     c.OomScoreAdj,
		Ulimits: each(c.Ulimits, func(u *api.ContainerSpec_Ulimit) *container.Ulimit {
			return &container.Ulimit{Name: u.Name, Soft: u.Soft, Hard: u.Hard}
		}),
	}
	if c.Init != nil {
		out.Init = new(c.Init.Value)
	}
	if d := c.DnsConfig; d != nil {
		out.DNSConfig = &swarm.DNSConfig{Nameservers: parsable(d.Nameservers, netip.ParseAddr), Search: d.Search, Options: d.Options}
	}
	return out
}

func (p *parser) containerSpec(c *swarm.ContainerSpec) *api.ContainerSpec {
	out := &api.ContainerSpec{
		Image:           c.Image,
		Labels:          c.Labels,
		Command:         c.Command,
		Args:            c.Args,
		Hostname:        c.Hostname,
		Env:             c.Env,
		Dir:             c.Dir,
		User:            c.User,
		Groups:          c.Groups,
		Privileges:      p.privileges(c.Privileges),
		StopSignal:      c.StopSignal,
		Tty:             c.TTY,
		OpenStdin:       c.OpenStdin,
		ReadOnly:        c.ReadOnly,
		Mounts:          each(c.Mounts, p.containerMount),
		StopGracePeriod: parseOptionalDuration(c.StopGracePeriod),
		Healthcheck:     p.healthcheck(c.Healthcheck),
		Hosts:           c.Hosts,
		Secrets:         eachNonNull(p, "Secrets", c.Secrets, parseSecretReference),
		Configs:         eachNonNull(p, "Configs", c.Configs, p.configReference),
		Isolation:       isolations.parse(p, "Isolation", c.Isolation),
		Sysctls:         c.Sysctls,
		CapabilityAdd:   c.CapabilityAdd,
		CapabilityDrop:  c.CapabilityDrop,
		OomScoreAdj:     c.OomScoreAdj,
		Ulimits: eachNonNull(p, "Ulimits", c.Ulimits, func(u *container.Ulimit) *api.ContainerSpec_Ulimit {
			return &api.ContainerSpec_Ulimit{Name: u.Name, Soft: u.Soft, Hard: u.Hard}
		}),
	}
	if c.Init != nil {
		out.Init = wrapperspb.Bool(*c.Init)
	}
	if d := c.DNSConfig; d != nil {
		if slices.Contains(d.Nameservers, netip.Addr{}) {
			p.fail("invalid DNSConfig: a name server is empty")
		}
		out.DnsConfig = &api.ContainerSpec_DNSConfig{Nameservers: each(d.Nameservers, netip.Addr.String), Search: d.Search, Options: d.Options}
	}
	return out
}

func healthcheck(h *api.HealthConfig) *container.HealthConfig {
	if h == nil {
		return nil
	}
	return &container.HealthConfig{
		Test:          h.Test,
		Interval:      h.Interval.AsDuration(),
		Timeout:       h.Timeout.AsDuration(),
		StartPeriod:   h.StartPeriod.AsDuration(),
		StartInterval: h.StartInterval.AsDuration(),
		Retries:       int(h.Retries),
	}
}

// healthcheck stores zero durations, as Docker does. A Docker manager compares encodings, so after
// a reverted takeover it would otherwise replace the tasks of an unchanged stack.
func (p *parser) healthcheck(h *container.HealthConfig) *api.HealthConfig {
	if h == nil {
		return nil
	}
	return &api.HealthConfig{
		Test:          h.Test,
		Interval:      durationpb.New(h.Interval),
		Timeout:       durationpb.New(h.Timeout),
		StartPeriod:   durationpb.New(h.StartPeriod),
		StartInterval: durationpb.New(h.StartInterval),
		Retries:       narrow[int32](p, "Healthcheck.Retries", h.Retries),
	}
}
