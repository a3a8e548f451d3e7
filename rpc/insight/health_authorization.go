package insight

import (
	"fmt"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
)

// checkAuthorizationPlugins warns of managers whose engine restricts API access: swarmd's sockets
// on the same machine do not. A worker's sockets cannot change the swarm.
func (h *healthCheck) checkAuthorizationPlugins() {
	for _, m := range h.machines {
		plugins := m.AuthorizationPlugins()
		if len(plugins) == 0 || m.Swarmd.GetRole() != api.NodeRole_MANAGER {
			continue
		}
		name := state.NodeName(m.Engine)
		h.problem(ofNode("authorization-bypassed", m.Engine.GetId()), skep.Problem_WARNING,
			fmt.Sprintf("swarmd's sockets on manager %s bypass the authorization plugins of its Docker Engine", name),
			fmt.Sprintf("swarm requests never reach %s, so any user who can open a socket is root on every node",
				strings.Join(plugins, ", ")),
			fmt.Sprintf("let only administrators open them: start swarmd on %s with --docker-api-group root", name))
	}
}
