package plugin

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	engineplugin "github.com/moby/moby/api/types/plugin"
	"github.com/moby/moby/client"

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

// Socket returns the socket of a plugin. A managed plugin must declare the given capability.
func (f Finder) Socket(ctx context.Context, name, capability string) (string, error) {
	socket, _, err := f.find(ctx, name, capability)
	return socket, err
}

// Driver connects to the named CSI driver. The caller must close it.
func (f Finder) Driver(ctx context.Context, name string) (*Driver, error) {
	socket, managed, err := f.find(ctx, name, csiController, csiNode)
	if err != nil {
		return nil, err
	}
	if managed == nil {
		return dial(name, socket, nil)
	}
	shared := &propagatedMount{inPlugin: managed.Config.PropagatedMount}
	err = f.withEngine(ctx, func(ctx context.Context, engine *client.Client) error {
		result, err := engine.Info(ctx, client.InfoOptions{})
		shared.onHost = filepath.Join(result.Info.DockerRootDir, "plugins", managed.ID, "propagated-mount")
		return err
	})
	if err != nil {
		return nil, err
	}
	return dial(name, socket, shared)
}

// NodeDrivers returns the sorted names of the plugins that may implement the CSI Node service.
// If the engine fails, it returns the plugins in Dir along with the error.
func (f Finder) NodeDrivers(ctx context.Context) ([]string, error) {
	names, err := f.Dir.Names()
	if err != nil || f.Engine == "" {
		return names, err
	}
	managed, err := f.listManaged(ctx)
	for _, p := range managed {
		if p.Enabled && declares(p, csiNode) {
			names = append(names, p.Name)
		}
	}
	slices.Sort(names)
	return names, err
}

// find returns a plugin's socket and, if it is managed, the engine's record of it.
func (f Finder) find(ctx context.Context, name string, capabilities ...string) (string, *engineplugin.Plugin, error) {
	socket, err := f.Dir.Socket(name)
	if err == nil || f.Engine == "" {
		return socket, nil, err
	}
	managed, err := f.listManaged(ctx)
	if err != nil {
		return "", nil, err
	}
	for _, p := range managed {
		switch {
		case !model.SamePlugin(p.Name, name):
		case !declares(p, capabilities...):
			return "", nil, model.Errorf(model.Precondition, "plugin %s is not a %s plugin; see 'docker plugin inspect %[1]s'", p.Name, capabilities[0])
		case !p.Enabled:
			return "", nil, model.Errorf(model.Precondition, "plugin %s is disabled; run 'docker plugin enable %[1]s'", p.Name)
		default:
			return filepath.Join(managedDir, p.ID, p.Config.Interface.Socket), &p, nil
		}
	}
	return "", nil, model.Errorf(model.Precondition,
		"plugin %.200q not found in the Docker Engine or in --plugin-dir; install it on this node and on all managers", name)
}

// declares reports whether p has any of the capabilities.
func declares(p engineplugin.Plugin, capabilities ...string) bool {
	return slices.ContainsFunc(p.Config.Interface.Types, func(t engineplugin.CapabilityID) bool {
		return slices.Contains(capabilities, t.Capability)
	})
}

func (f Finder) listManaged(ctx context.Context) (plugins []engineplugin.Plugin, err error) {
	err = f.withEngine(ctx, func(ctx context.Context, engine *client.Client) error {
		result, err := engine.PluginList(ctx, client.PluginListOptions{})
		plugins = result.Items
		return err
	})
	return plugins, err
}

func (f Finder) withEngine(ctx context.Context, call func(context.Context, *client.Client) error) error {
	engine, err := client.New(client.WithHost(f.Engine))
	if err != nil {
		return fmt.Errorf("configure the Docker client: %w", err)
	}
	defer func() { _ = engine.Close() }()
	ctx, cancel := context.WithTimeout(ctx, engineTimeout)
	defer cancel()
	if err := call(ctx, engine); err != nil {
		return model.Errorf(model.Unavailable, "look up plugins in the Docker Engine: %w", err)
	}
	return nil
}
