package compose

import (
	"maps"
	"slices"
	"strings"
)

// takeDependencies moves depends_on, in either syntax, from a service to its extras.
func (d *document) takeDependencies(service mapping, key string, extras *serviceExtras) {
	key += ".depends_on"
	switch entries := service["depends_on"].(type) {
	case []any:
		for i, name := range entries {
			if name != nil {
				extras.dependsOn[text(name)] = Dependency{Condition: Started, Source: d.at(itemKey(key, i))}
			}
		}
	case mapping:
		for name, value := range entries {
			entry, _ := value.(mapping)
			dependency := Dependency{Condition: Condition(text(entry["condition"])), Optional: entry["required"] == false, Source: d.at(join(key, name))}
			dependency.Restart, _ = parseBool(text(entry["restart"]))
			if dependency.Restart && !d.options.Compose {
				d.ignore(entry, join(key, name), "restart")
				dependency.Restart = false
			}
			extras.dependsOn[name] = dependency
		}
	}
	delete(service, "depends_on")
}

// dependencies returns the dependencies of a service on the deployed services. Others are no
// error, because Docker ignores depends_on and existing files name services of other stacks.
func (b *builder) dependencies(name string) []Dependency {
	var out []Dependency
	all := b.extras[name].dependsOn
	for _, other := range sortedKeys(all) {
		dependency := all[other]
		isRefusedJob := b.failed["jobs"] && child(b.model, "jobs")[other] != nil
		if b.failed["services."+other] || isRefusedJob { // it is defined, but invalid
			continue
		}
		if b.deployed(other) {
			dependency.Service = b.serviceName(other)
			out = append(out, dependency)
		} else if b.options.Compose && !dependency.Optional {
			b.fail(dependency.Source.errorf("the project has no active service %.80q; %s", other,
				b.suggestName(other, maps.Keys(b.extras), "define it, or select its profile with --profile")))
		} else if !dependency.Optional {
			b.warnf(dependency.Source, "ignored: the stack deploys no service %.80q", other)
		}
	}
	return out
}

// deployed reports whether the files define a service, and one of its profiles, if any, is active.
func (b *builder) deployed(name string) bool {
	extras := b.extras[name]
	if extras == nil {
		return false
	}
	return len(extras.profiles) == 0 || slices.ContainsFunc(b.profiles(), func(active string) bool {
		return active == "*" || slices.Contains(extras.profiles, active)
	})
}

// profiles returns the active profiles.
func (r *reader) profiles() []string {
	if len(r.options.Profiles) > 0 {
		return r.options.Profiles
	}
	return strings.Fields(strings.ReplaceAll(r.env["COMPOSE_PROFILES"], ",", " "))
}

// checkCycles reports the first cycle of dependencies, at the entry that closes it. In a stack file, it
// drops such an entry instead if docker stack deploy would accept it.
func (b *builder) checkCycles() error {
	done := map[string]bool{}
	var visit func(path []string) error
	visit = func(path []string) error {
		name := path[len(path)-1]
		if done[name] || !b.deployed(name) {
			return nil
		}
		dependsOn := b.extras[name].dependsOn
		for _, other := range sortedKeys(dependsOn) {
			dependency, i := dependsOn[other], slices.Index(path, other)
			if i >= 0 && !b.options.Compose && dependency.Condition == Started {
				b.warnf(dependency.Source, "ignored: it closes a dependency cycle")
				delete(dependsOn, other)
				continue
			}
			if i >= 0 {
				return dependency.Source.errorf("dependency cycle: %s -> %s; remove one of these dependencies",
					strings.Join(path[i:], " -> "), other)
			}
			if err := visit(append(path, other)); err != nil {
				return err
			}
		}
		done[name] = true
		return nil
	}
	for _, name := range sortedKeys(b.extras) {
		if err := visit([]string{name}); err != nil {
			return err
		}
	}
	return nil
}
