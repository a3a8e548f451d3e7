package plugin

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	engineplugin "github.com/moby/moby/api/types/plugin"
	"github.com/moby/moby/client"

	"skep/internal/engine/engineclient"
	"skep/model"
)

const (
	// managedDir is where dockerd creates the socket directory of each managed plugin,
	// regardless of its --exec-root.
	managedDir    = "/run/docker/plugins"
	engineTimeout = 5 * time.Second

	csiNode, csiController = "csinode", "csicontroller"
)

// Finder resolves plugin names: first to a socket in Dir, then to a managed plugin of Engine.
// It caches nothing, because reinstalling a plugin changes its ID.
type Finder struct {
	Dir Dir
	// Engine is the address of the local Docker Engine, such as unix:///run/docker.sock.
	// Empty disables managed plugins.
	Engine string
}

// Driver connects to the named CSI driver. The caller must close it.
func (f Finder) Driver(ctx context.Context, name string) (*Driver, error) {
	socket, err := f.Socket(ctx, name, csiController, csiNode)
	if err != nil {
		return nil, err
	}
	return dial(name, socket)
}

// Socket returns the socket of a plugin. A managed plugin must declare one of the given capabilities.
func (f Finder) Socket(ctx context.Context, name string, capabilities ...string) (string, error) {
	socket, err := f.Dir.Socket(name)
	if err == nil || f.Engine == "" {
		return socket, err
	}
	managed, err := f.listManaged(ctx)
	if err != nil {
		return "", err
	}
	for _, p := range managed {
		switch {
		case !model.SamePlugin(p.Name, name):
		case !declares(p, capabilities...):
			return "", model.Errorf(model.Precondition, "plugin %s is not a %s plugin; see 'docker plugin inspect %[1]s'", p.Name, capabilities[0])
		case !p.Enabled:
			return "", model.Errorf(model.Precondition, "plugin %s is disabled; run 'docker plugin enable %[1]s'", p.Name)
		default:
			return filepath.Join(managedDir, p.ID, p.Config.Interface.Socket), nil
		}
	}
	return "", model.Errorf(model.Precondition,
		"plugin %.200q not found in the Docker Engine or in --plugin-dir; install it on this node and on all managers", name)
}

// declares reports whether p has any of the capabilities.
func declares(p engineplugin.Plugin, capabilities ...string) bool {
	return slices.ContainsFunc(p.Config.Interface.Types, func(t engineplugin.CapabilityID) bool {
		return slices.Contains(capabilities, t.Capability)
	})
}

func (f Finder) listManaged(ctx context.Context) ([]engineplugin.Plugin, error) {
	engine, err := engineclient.Open(f.Engine)
	if err != nil {
		return nil, fmt.Errorf("configure the Docker client: %w", err)
	}
	defer func() { _ = engine.Close() }()
	ctx, cancel := context.WithTimeout(ctx, engineTimeout)
	defer cancel()
	result, err := engine.PluginList(ctx, client.PluginListOptions{})
	if err != nil {
		return nil, model.Errorf(model.Unavailable, "look up plugins in the Docker Engine: %w", err)
	}
	return result.Items, nil
}
