package node

import (
	"context"
	"net/http"
	"strings"

	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/docker/dockerapi"
	"skep/internal/state/pair"
	"skep/model"
)

// privilegedKey holds unixsocket.Peer.Privileged in the context of a connection.
type privilegedKey struct{}

// pluginGate closes a Docker API socket to ordinary users while the engine has authorization plugins. The socket has
// inherited the engine's group, whose members a plugin may restrict, and no plugin sees a swarm request.
type pluginGate struct {
	next    *dockerapi.Handler
	plugins func(context.Context) ([]string, error)
}

// behindPluginGate omits the gate if the operator has said who may use the sockets.
func (n *node) behindPluginGate(handler *dockerapi.Handler) http.Handler {
	isChosen := n.cfg.DockerAPIGroup != "" || n.cfg.IgnoreAuthorizationPlugins
	if n.engine == nil || isChosen {
		return handler
	}
	return pluginGate{next: handler, plugins: n.bypassedPlugins}
}

func (g pluginGate) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if err := g.admit(r.Context()); err != nil {
		g.next.Reject(w, r, err)
		return
	}
	g.next.ServeHTTP(w, r)
}

func (g pluginGate) admit(ctx context.Context) error {
	if isPrivileged, _ := ctx.Value(privilegedKey{}).(bool); isPrivileged {
		return nil
	}
	// The read-only socket is the remedy for a proxy, and can change nothing.
	if caller := rights.From(ctx); caller != nil && caller.Rights.GetRole() == skep.Rights_READ {
		return nil
	}
	plugins, err := g.plugins(ctx)
	if err != nil {
		return model.Errorf(model.Unavailable, "only root may use Skep's Docker socket until the engine has listed its authorization plugins: %w", err)
	}
	if len(plugins) > 0 {
		return model.Errorf(model.Denied, "only root may use Skep's Docker socket, because it bypasses the engine's authorization plugins (%s); "+
			"to admit a group all the same, start swarmd with --docker-api-group GROUP", strings.Join(plugins, ", "))
	}
	return nil
}

// bypassedPlugins returns the authorization plugins of this manager's engine. It prefers the swarm's record of the engine,
// so that users can still connect while the engine is down.
func (n *node) bypassedPlugins(ctx context.Context) ([]string, error) {
	m := n.role.manager.Load()
	if m == nil { // a worker serves no swarm requests
		return nil, nil
	}
	s := m.Store().Read()
	if self, exists := s.Nodes.Get(n.identity.NodeID()); exists {
		if machine := pair.MachineOf(s.Nodes.Get, self); machine.Paired() {
			return machine.AuthorizationPlugins(), nil
		}
	}
	info, err := n.engine.Info(ctx)
	return info.Plugins.Authorization, err
}
