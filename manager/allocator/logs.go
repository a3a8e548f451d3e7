package allocator

import (
	"maps"

	"skep/api"
	"skep/model"
)

// logDriver returns the log driver of t, or else the cluster's default. A task that names the default driver and sets
// no size gets the cluster's limit.
func (p *planner) logDriver(t *api.Task) *api.Driver {
	const maxSize, maxFiles = "max-size", "max-file"
	cluster, _ := p.s.Clusters.Named(model.ClusterName)
	own, standard := t.GetSpec().GetLogDriver(), cluster.GetSpec().GetTaskDefaults().GetLogDriver()
	if own == nil {
		return standard
	}
	if standard.GetOptions()[maxSize] == "" || own.Options[maxSize] != "" {
		return own
	}
	if !usesDriver(own, standard.Name) {
		return own
	}
	options := maps.Clone(standard.Options)
	maps.DeleteFunc(options, func(name, _ string) bool { return name != maxSize && name != maxFiles })
	maps.Copy(options, own.Options)
	return &api.Driver{Name: standard.Name, Options: options}
}

// usesDriver reports whether own names a driver, or names none and has only options that every driver accepts. Other
// options are meant for the engine's own default, and could keep the task from starting with this one.
func usesDriver(own *api.Driver, name string) bool {
	if own.Name != "" {
		return own.Name == name
	}
	for option := range own.Options {
		switch option {
		case "tag", "labels", "labels-regex", "env", "env-regex", "mode", "max-buffer-size":
		default:
			return false
		}
	}
	return true
}
