package localengine

import (
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
)

// NameOf returns a container's own name. The others are those of links, such as "/web/db".
func NameOf(c container.Summary) string {
	for _, name := range c.Names {
		if name = strings.TrimPrefix(name, "/"); !strings.Contains(name, "/") {
			return name
		}
	}
	return c.ID
}

// MayWrite reports whether c runs, or will go on by itself after a pause or a restart.
func MayWrite(c container.Summary) bool {
	return c.State != container.StateExited && c.State != container.StateCreated && c.State != container.StateDead
}

// IsOnAny reports whether c is connected to one of the networks.
func IsOnAny(c container.Summary, networks []network.Summary) bool {
	if c.NetworkSettings == nil {
		return false
	}
	return slices.ContainsFunc(networks, func(n network.Summary) bool { return c.NetworkSettings.Networks[n.Name] != nil })
}
