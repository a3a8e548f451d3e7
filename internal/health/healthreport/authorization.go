package healthreport

import (
	"fmt"
	"strings"

	"skep/api"
	"skep/internal/health/problem"
	"skep/internal/state"
)

// checkAuthorizationPlugins warns of managers whose engine restricts API access: swarmd's sockets
// on the same machine do not. A worker's sockets cannot change the swarm.
func (h *check) checkAuthorizationPlugins() {
	for _, m := range h.machines {
		plugins := m.AuthorizationPlugins()
		if len(plugins) == 0 || m.Swarmd.GetRole() != api.NodeRole_MANAGER {
			continue
		}
		h.report(finding{
			kind: problem.AuthorizationBypassed, about: h.ofNode(m.Engine.GetId()),
			what: fmt.Sprintf("swarmd's sockets on manager %s bypass the authorization plugins of its Docker Engine",
				state.NodeName(m.Engine)),
			why: fmt.Sprintf("the swarm requests of root, of --docker-api-group, and of tasks that mount docker.sock never reach %s",
				strings.Join(plugins, ", ")),
		})
	}
}
