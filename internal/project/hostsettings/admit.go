package hostsettings

import (
	"context"
	"slices"

	"skep/api"
	"skep/internal/service/fit"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

type allowedKey struct{}

// Allow returns a context for a write whose host settings come from a project's files or from a stored spec.
func Allow(ctx context.Context) context.Context { return context.WithValue(ctx, allowedKey{}, true) }

// CheckWrite refuses host settings that a client has written as a label. old is nil for a new service.
func CheckWrite(ctx context.Context, old, spec *api.ServiceSpec) error {
	text := state.HostSettingsText(spec.GetTask())
	if text == "" || text == state.HostSettingsText(old.GetTask()) || ctx.Value(allowedKey{}) != nil {
		return nil
	}
	return model.Errorf(model.Invalid, "label %s is reserved: set devices and the like in a Compose project, and run 'swarmctl up'",
		state.HostSettingsLabel)
}

// CheckScale refuses more replicas of a service whose network others use. An earlier release may have stored
// several. They can stay, and a stored spec can bring them back, so that no undo fails.
func CheckScale(ctx context.Context, old, spec *api.ServiceSpec) error {
	replicas := spec.GetReplicated().GetReplicas()
	grows := replicas > 1 && replicas > old.GetReplicated().GetReplicas()
	if !grows || !state.HostSettingsOf(spec.GetTask()).SharesNetwork || ctx.Value(allowedKey{}) != nil {
		return nil
	}
	return model.Errorf(model.Invalid, "service %.80s cannot have %d replicas, because other services use its network "+
		"(network_mode: service:), and each replica would have a network of its own; scale it to 0 or 1",
		spec.GetAnnotations().GetName(), replicas)
}

// CheckPortScale refuses more replicas of a project's service than there are machines to open its host port. Like
// CheckScale, it accepts what comes from the files or from a stored spec.
func CheckPortScale(ctx context.Context, s *store.Snapshot, old, spec *api.ServiceSpec) error {
	replicas := spec.GetReplicated().GetReplicas()
	grows := replicas > 1 && replicas > old.GetReplicated().GetReplicas()
	if !grows || !state.IsProject(spec) || ctx.Value(allowedKey{}) != nil {
		return nil
	}
	ports := fit.NeedsOf(nil, spec.GetEndpoint().GetPorts()).Ports
	if len(ports) == 0 {
		return nil
	}
	var machines uint64
	for m := range pair.Machines(s.Nodes.Get, s.Nodes.All()) {
		if model.MeetsConstraints(m.Engine, spec.GetTask().GetPlacement()) {
			machines++
		}
	}
	if replicas <= machines {
		return nil
	}
	return model.Errorf(model.Precondition, "service %.80s cannot have %d replicas, because each needs a machine of its own for "+
		"host port %d, and %d can run it; to share the port, give it mode: ingress in the Compose file, and run 'swarmctl up'",
		spec.GetAnnotations().GetName(), replicas, ports[0].Number, machines)
}

// CheckPorts is [CheckRepeatedTargets] for a client's write. Like CheckScale, it accepts what comes from the files or
// from a stored spec. swarmd's own executor opens every port, so a swarm without engines accepts them too.
func CheckPorts(ctx context.Context, s *store.Snapshot, old, spec *api.ServiceSpec) error {
	err := CheckRepeatedTargets(old, spec)
	if err == nil || ctx.Value(allowedKey{}) != nil {
		return nil
	}
	for n := range s.Nodes.All() {
		if model.BuildsOverlays(n) {
			return err
		}
	}
	return nil
}

// CheckRepeatedTargets refuses host ports of which an engine's agent would open only the last. A service that is
// deployed with them can still be updated. old may be nil.
func CheckRepeatedTargets(old, spec *api.ServiceSpec) error {
	if spec.GetTask().GetContainer() == nil || state.HasHostSettings(spec.Task) {
		return nil
	}
	deployed := state.RepeatedTargets(state.PortsIn(api.PortConfig_HOST, old))
	for _, target := range state.RepeatedTargets(state.PortsIn(api.PortConfig_HOST, spec)) {
		if !slices.Contains(deployed, target) {
			return model.Errorf(model.Invalid, "its port %s has several host ports, of which Docker would open only one; "+
				"keep one of them, or publish them in ingress mode", target)
		}
	}
	return nil
}

// ForOneOff returns the settings of a task for a copy that runs at the same time, and so cannot have its ports,
// names and addresses.
func ForOneOff(task *api.TaskSpec) state.HostSettings {
	h := state.HostSettingsOf(task)
	h.Ports, h.SharesNetwork = nil, false
	for i, n := range h.Networks {
		h.Networks[i] = n.Anonymous()
	}
	return h
}
