package specdiff

import (
	"maps"

	"github.com/moby/moby/api/types/swarm"

	"skep/internal/state"
)

// takeHostSettings replaces the label and the sysctl that store h with one field for each setting.
func (f Fields) takeHostSettings(c *swarm.ContainerSpec, h state.HostSettings) {
	c.Labels, c.Sysctls = maps.Clone(c.Labels), maps.Clone(c.Sysctls)
	delete(c.Labels, state.HostSettingsLabel)
	delete(c.Sysctls, state.PlaceholderSysctl)
	maps.Copy(f, h.ByComposeKey())
}

// takeLimits replaces the label that stores l with one field for each limit.
func (f Fields) takeLimits(c *swarm.ContainerSpec, l state.Limits) {
	c.Labels = maps.Clone(c.Labels)
	delete(c.Labels, state.LimitsLabel)
	maps.Copy(f, l.ByComposeKey())
}
