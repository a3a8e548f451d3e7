package compose

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/template"

	"skep/api"
)

// This file finds the fields of a service in which variables that are not set leave a gap.

// UnsetVariable is a variable without a default that is not set, or an optional env_file that is missing.
type UnsetVariable struct {
	// Name equals Field if the real name may be a part of a password.
	Name string
	// Field is the path that a plan gives the field, or the start of that path.
	Field string
}

// gap is a value in a file that lacks some of its variables.
type gap struct {
	key, value string
	variables  []string
}

// objectOf returns the first two names of a key, such as services.web.
func objectOf(key string) string {
	names := strings.SplitN(key, ".", 3)
	return strings.Join(names[:min(len(names), 2)], ".")
}

// recordGap notes the unset variables that are missing from value, which is the expansion of text.
func (d *document) recordGap(key, text, value string) {
	var missing []string
	for _, name := range plainVariables(text) {
		missing = append(missing, d.incompleteVariables[name]...)
	}
	if unset := d.unset[key]; len(unset) > 0 {
		// A reference in the default of a variable that is set has no effect, and so leaves no mark.
		marked, _ := template.Substitute(text, func(name string) (string, bool) { // text has been expanded before
			if _, isUnset := slices.BinarySearch(unset, name); isUnset {
				return "\x00" + name + "\x00", true
			}
			value, set := d.env[name]
			return value, set
		})
		for _, name := range unset {
			if strings.Contains(marked, "\x00"+name+"\x00") {
				missing = append(missing, name)
			}
		}
	}
	if len(missing) > 0 {
		d.gaps[objectOf(key)] = append(d.gaps[objectOf(key)], gap{key, value, missing})
	}
}

// gapsInDotEnv returns the variables that each definition in a .env file lacks. missed holds those that were not found.
func gapsInDotEnv(text string, missed map[string]bool) map[string][]string {
	gaps := map[string][]string{}
	for line := range strings.Lines(text) {
		name, value, assigns := strings.Cut(strings.TrimPrefix(strings.TrimSpace(line), "export "), "=")
		used := plainVariables(value)
		if !assigns { // the value is passed through
			used = []string{name}
		}
		if used = slices.DeleteFunc(used, func(v string) bool { return !missed[v] }); len(used) > 0 {
			gaps[strings.TrimSpace(name)] = used
		}
	}
	return gaps
}

// addUnset notes that an entry of the service's environment lacks variables.
func (x *serviceExtras) addUnset(entry string, variables ...string) {
	for _, name := range variables {
		x.unset = append(x.unset, UnsetVariable{name, "environment." + entry})
	}
}

// addMissingEnvFile notes that any entry of the service's environment may be missing.
func (x *serviceExtras) addMissingEnvFile(path string) {
	x.unset = append(x.unset, UnsetVariable{path, "environment"})
}

// passThrough returns the lookup for the entries of an env_file that have no value.
func (r *reader) passThrough(x *serviceExtras) func(string) (string, bool) {
	return func(name string) (string, bool) {
		value, set := r.env[name]
		if !set {
			x.addUnset(name, name)
		}
		return value, set
	}
}

// unsetVariables returns the sorted gaps of the service, whose spec has the given container.
func (s serviceBuilder) unsetVariables(c *api.ContainerSpec) []UnsetVariable {
	found := slices.Clone(s.extras.unset)
	add := func(field string, variables ...string) {
		for _, name := range variables {
			found = append(found, UnsetVariable{name, field})
		}
	}
	for name, value := range s.Environment {
		if value == nil {
			add("environment."+name, name)
		}
	}
	for _, b := range s.definitions(s.key) {
		for _, g := range b.gapsBelow() {
			if field, value := fieldOf(strings.TrimPrefix(g.key, b.key+"."), g.value); !s.overrides(field, value) {
				add(field, g.variables...)
			}
		}
	}
	for _, v := range s.Volumes {
		add("volumes."+v.Target, s.missingFrom("volumes."+v.Source)...)
	}
	for _, used := range s.Configs {
		name := s.scoped(used.Source, s.config.Configs[used.Source].Name)
		for _, reference := range c.GetConfigs() {
			if reference.ConfigName == name {
				add("configs."+reference.GetFile().GetName(), s.missingFrom("configs."+used.Source)...)
			}
		}
	}
	for i, v := range found {
		if s.mayBePassword(v.Name) {
			found[i].Name = v.Field
		}
	}
	slices.SortFunc(found, func(a, b UnsetVariable) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Field, b.Field))
	})
	return slices.Compact(found)
}

// argumentVariables returns the sorted variables that have a value in the build arguments of a service, and those that
// leave a gap there. args holds the final arguments.
func (r *reader) argumentVariables(service string, args map[string]string) (set, unset []string) {
	for _, name := range r.passedArguments(service) {
		if value, resolved := args[name]; !resolved {
			unset = append(unset, name)
		} else if value != "" && value == r.env[name] { // otherwise a later file has replaced it
			set = append(set, name)
		}
	}
	for _, b := range r.definitions("services." + service) {
		prefix := b.key + ".build.args."
		for key, names := range b.variablesWithValue {
			if strings.HasPrefix(key, prefix) {
				set = append(set, names...)
			}
		}
		for _, g := range b.gapsBelow() {
			entry, isArgument := strings.CutPrefix(g.key, prefix)
			name, value := entryOf(entry, g.value)
			if isArgument && args[name] == value { // otherwise a later file has replaced it
				unset = append(unset, g.variables...)
			}
		}
	}
	for _, name := range set {
		if len(r.incompleteVariables[name]) > 0 { // its definition in .env lacks another variable
			unset = append(unset, name)
		}
	}
	set = slices.DeleteFunc(set, func(name string) bool { return slices.Contains(unset, name) })
	unset = slices.DeleteFunc(unset, isProxyVariable)
	slices.Sort(set)
	slices.Sort(unset)
	return slices.Compact(set), slices.Compact(unset)
}

// isProxyVariable reports whether Docker predefines a build argument of that name. Its value belongs to the network of
// the machine that builds, and not to the image.
func isProxyVariable(name string) bool {
	return slices.Contains([]string{"HTTP_PROXY", "HTTPS_PROXY", "FTP_PROXY", "NO_PROXY", "ALL_PROXY"}, strings.ToUpper(name))
}

// passedArguments returns the build arguments that the files list without a value. compose-go drops those that are unset.
func (r *reader) passedArguments(service string) (names []string) {
	for _, b := range r.definitions("services." + service) {
		build := child(child(child(b.root, "services"), strings.TrimPrefix(b.key, "services.")), "build")
		for name, value := range child(build, "args") {
			if value == nil {
				names = append(names, name)
			}
		}
		items, _ := build["args"].([]any)
		for _, item := range items {
			if !strings.Contains(text(item), "=") {
				names = append(names, text(item))
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// entryOf returns the name and the value of an entry of a mapping, which may be written as a list.
func entryOf(key, text string) (name, value string) {
	if _, err := strconv.Atoi(key); err != nil {
		return key, text
	}
	name, value, _ = strings.Cut(text, "=")
	return name, value
}

// definitions returns the places that may define an object, including the services that it extends.
func (r *reader) definitions(key string) []base {
	places := slices.Clone(r.inherited[key])
	for _, d := range r.documents {
		if _, defines := d.lines[key]; defines {
			places = append(places, base{d, key})
		}
	}
	return places
}

func (b base) gapsBelow() []gap {
	elsewhere := func(g gap) bool { return !strings.HasPrefix(g.key, b.key+".") }
	return slices.DeleteFunc(slices.Clone(b.gaps[objectOf(b.key)]), elsewhere)
}

// missingFrom returns the variables that the definition of a volume or config lacks.
func (r *reader) missingFrom(key string) []string {
	var names []string
	for _, b := range r.definitions(key) {
		for _, g := range b.gapsBelow() {
			names = append(names, g.variables...)
		}
	}
	return names
}

// overrides reports whether a later file has replaced the value of an entry of environment.
func (s serviceBuilder) overrides(field, value string) bool {
	name, isEntry := strings.CutPrefix(field, "environment.")
	final := s.Environment[name]
	return isEntry && final != nil && *final != value && *final != escapeTemplate(value)
}

// fieldOf returns the field of a plan that a key below a service sets, and the part of its value that the field gets.
func fieldOf(key, value string) (field, fieldValue string) {
	setting, rest, _ := strings.Cut(key, ".")
	if setting == "deploy" {
		setting, rest, _ = strings.Cut(rest, ".")
		setting = "deploy." + setting
	}
	switch setting {
	case "environment", "labels", "deploy.labels", "sysctls":
		rest, value = entryOf(rest, value)
		return setting + "." + rest, value
	case "image": // that field also changes with the digest
		return "deploy.labels." + ImageLabel, value
	case "tmpfs":
		return "volumes", value
	case "container_name":
		return "networks", value
	}
	return setting, value
}
