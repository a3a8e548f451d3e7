package hostsettings

import (
	"context"

	"skep/api"
	"skep/internal/state"
	"skep/model"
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

// ForOneOff returns the settings of a task for a copy that runs at the same time, and so cannot have its ports.
func ForOneOff(task *api.TaskSpec) state.HostSettings {
	h := state.HostSettingsOf(task)
	h.Ports, h.SharesNetwork = nil, false
	return h
}
