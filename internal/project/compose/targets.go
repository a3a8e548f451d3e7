package compose

import (
	"slices"
	"strings"

	spec "github.com/compose-spec/compose-go/v2/types"
)

// withTargets resolves Options.Targets, and returns the project with their profiles.
func (r *reader) withTargets(project *spec.Project) (*spec.Project, error) {
	if len(r.options.Targets) == 0 {
		return project, nil
	}
	all := project.AllServices()
	keys := sortedKeys(all)
	var targets []string
	for _, name := range r.options.Targets {
		i := slices.Index(keys, name)
		if i < 0 && name != "" {
			i = slices.IndexFunc(keys, func(key string) bool { return all[key].ContainerName == name || r.serviceName(key) == name })
		}
		if i < 0 {
			return nil, Position{}.errorf("the project has no service %.80q; %s", name, suggest(name, keys, "it has "+strings.Join(keys, ", ")))
		}
		targets = append(targets, keys[i])
		r.targets = append(r.targets, r.serviceName(keys[i]))
	}
	return project.WithServicesEnabled(targets...)
}

// selectedServices returns the keys of the services that the caller uses: the targets with their dependencies, or all.
func (r *reader) selectedServices(project *spec.Project) map[string]bool {
	selected := map[string]bool{}
	var add func(key string)
	add = func(key string) {
		selected[key] = true
		for other := range project.Services[key].DependsOn {
			if !selected[other] && !r.options.NoDeps {
				add(other)
			}
		}
	}
	for key := range project.Services {
		if len(r.targets) == 0 || slices.Contains(r.targets, r.serviceName(key)) {
			add(key)
		}
	}
	return selected
}
