package docker

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/plugin"
	"github.com/moby/moby/api/types/system"
	"github.com/moby/moby/client"

	"skep/api"
	"skep/model"
)

// Describe implements exec.Executor.
func (e *Executor) Describe(ctx context.Context) (*api.NodeDescription, error) {
	found, err := e.engine.Current(ctx).Info(ctx, client.InfoOptions{})
	if err != nil {
		return nil, engineError(ctx, "get engine info", err)
	}
	managed, err := e.engine.Current(ctx).PluginList(ctx, client.PluginListOptions{})
	if err != nil {
		return nil, engineError(ctx, "list the engine's plugins", err)
	}
	info := found.Info
	description := &api.NodeDescription{
		Hostname: info.Name,
		Platform: &api.Platform{Architecture: info.Architecture, Os: info.OSType},
		Resources: &api.Resources{
			NanoCpus:    int64(info.NCPU) * 1e9,
			MemoryBytes: info.MemTotal,
			Generic:     e.config.Generic,
		},
		Engine: &api.EngineDescription{
			EngineVersion: info.ServerVersion,
			Labels:        make(map[string]string, len(info.Labels)),
			Plugins:       plugins(info.Plugins, managed.Items),
		},
	}
	for _, label := range info.Labels {
		name, value, _ := strings.Cut(label, "=")
		description.Engine.Labels[name] = value
	}
	return description, nil
}

// plugins lists the engine's built-in and managed log and volume drivers. Network drivers are
// omitted because this executor does not create networks.
func plugins(builtin system.PluginsInfo, managed []plugin.Plugin) []*api.PluginDescription {
	list := []*api.PluginDescription{{Type: "Runtime", Name: model.RuntimeContainer}}
	add := func(kind string, names ...string) {
		for _, name := range names {
			list = append(list, &api.PluginDescription{Type: kind, Name: name})
		}
	}
	add("Log", builtin.Log...)
	add("Volume", builtin.Volume...)
	kinds := map[string]string{"logdriver": "Log", "volumedriver": "Volume"}
	for _, p := range managed {
		for _, t := range p.Config.Interface.Types {
			if kind := kinds[t.Capability]; p.Enabled && kind != "" {
				add(kind, p.Name)
			}
		}
	}
	slices.SortStableFunc(list, func(a, b *api.PluginDescription) int {
		return cmp.Or(cmp.Compare(a.GetType(), b.GetType()), cmp.Compare(a.GetName(), b.GetName()))
	})
	return list
}
