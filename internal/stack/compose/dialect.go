package compose

import (
	"errors"
	"io/fs"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/cli/cli/compose/loader"
	"github.com/docker/cli/cli/compose/types"

	"skep/internal/text/userfile"
)

// Keys under which the data sources that Docker's loader lacks pass through it.
const (
	contentKey  = "x-skep-content"
	variableKey = "x-skep-environment"
)

// serviceExtras holds the settings of a service that Docker's loader has no place for, merged
// over the files read so far.
type serviceExtras struct {
	dependsOn map[string]Dependency // by the other service's key
	profiles  []string
	process   *extension
	// ports and healthTests record the input of Docker's merge, to report its surprises.
	ports       []types.ServicePortConfig
	healthTests int
}

// dropUnvalidated removes the keys that have no effect and that the schema may reject, although
// Docker accepts them or their meaning is clear.
func (d *document) dropUnvalidated() {
	maps.DeleteFunc(d.root, func(name string, value any) bool {
		return name == "version" || strings.HasPrefix(name, "x-") && name != extensionKey || value == nil && sectionType(name) != nil
	})
	services, _ := d.root["services"].(mapping)
	for name, value := range services {
		service, _ := value.(mapping)
		for _, key := range types.UnsupportedProperties {
			if _, ok := service[key]; ok && key != "restart" { // Docker lists restart, but applies it
				d.ignore(service, "services."+name, key)
			}
		}
	}
}

// sectionType returns the type of the objects under a top-level key, or nil.
func sectionType(name string) reflect.Type {
	switch name {
	case "services":
		return reflect.TypeFor[types.ServiceConfig]()
	case "networks":
		return reflect.TypeFor[types.NetworkConfig]()
	case "volumes":
		return reflect.TypeFor[types.VolumeConfig]()
	case "secrets", "configs":
		return reflect.TypeFor[types.FileObjectConfig]()
	}
	return nil
}

// reduce rewrites a valid file into the dialect of Docker's loader.
func (d *document) reduce() error {
	for _, section := range sortedKeys(d.root) {
		t := sectionType(section)
		switch {
		case section == "include":
			return d.at(section).errorf("not supported in stack files; pass each file with --compose-file")
		case section == extensionKey:
			return d.at(section).errorf("belongs under a service")
		case t == nil:
			d.ignore(d.root, "", section)
			continue
		}
		objects, _ := d.root[section].(mapping)
		for _, name := range sortedKeys(objects) {
			object, _ := objects[name].(mapping)
			if err := d.reduceObject(section, name, object, t); err != nil {
				return err
			}
		}
	}
	return nil
}

func (d *document) reduceObject(section, name string, object mapping, t reflect.Type) error {
	key := join(section, name)
	if section == "services" {
		return d.reduceService(name, object, t)
	}
	if external, ok := object["external"].(mapping); ok { // the deprecated external.name
		if externalName, ok := external["name"]; ok {
			if object["name"] != nil && object["name"] != externalName {
				return d.at(key + ".external.name").errorf("conflicts with name; keep only name")
			}
			object["name"] = externalName
		}
		object["external"] = true
	}
	for from, to := range map[string]string{"content": contentKey, "environment": variableKey} {
		delete(object, to)
		if value, ok := object[from]; ok {
			object[to] = value
			delete(object, from)
		}
	}
	if _, err := d.coerce(object, t, key); err != nil {
		return err
	}
	switch section {
	case "volumes":
		if _, err := loader.LoadVolumes(mapping{name: object}, ""); err != nil {
			return d.at(key).errorf("%w", err)
		}
	case "secrets", "configs":
		sources := slices.DeleteFunc([]string{"file", "driver", contentKey, variableKey}, func(k string) bool { return object[k] == nil })
		if object["external"] != true && len(sources) != 1 {
			return d.at(key).errorf("needs exactly one source of data, such as file, or external: true")
		}
	}
	return nil
}

func (d *document) reduceService(name string, service mapping, t reflect.Type) error {
	key := "services." + name
	if _, ok := service["extends"]; ok {
		return d.at(key + ".extends").errorf("not supported in stack files; use a YAML anchor, or an override file")
	}
	if d.extras[name] == nil {
		d.extras[name] = &serviceExtras{dependsOn: map[string]Dependency{}}
	}
	extras := d.extras[name]
	d.takeDependencies(service, key, extras)
	for _, profile := range list(service["profiles"]) {
		extras.profiles = append(extras.profiles, text(profile))
	}
	delete(service, "profiles")
	if err := d.takeExtension(service, key, extras); err != nil {
		return err
	}
	if err := d.takeEnvFiles(service, key); err != nil {
		return err
	}
	if _, err := d.coerce(service, t, key); err != nil {
		return err
	}
	for i, item := range list(service["volumes"]) {
		if volume, ok := item.(mapping); ok && volume["type"] == "bind" && text(volume["source"]) == "" {
			return d.at(key + ".volumes." + strconv.Itoa(i)).errorf("a bind mount needs a source")
		}
	}
	if check, _ := service["healthcheck"].(mapping); check["test"] != nil {
		extras.healthTests++
	}
	return d.expandPorts(service, key+".ports", extras)
}

// takeEnvFiles moves the variables of env_file into environment, which takes precedence. Docker's
// loader would read the files without a limit, and with the process's own environment.
func (d *document) takeEnvFiles(service mapping, key string) error {
	key += ".env_file"
	files := list(service["env_file"])
	delete(service, "env_file")
	if len(files) == 0 {
		return nil
	}
	env := mapping{}
	for _, file := range files {
		entries, err := d.readEnvFile(file, key)
		if err != nil {
			return err
		}
		for _, entry := range entries {
			if err := d.charge(key, 1, len(entry)); err != nil {
				return err
			}
			name, value, _ := strings.Cut(entry, "=")
			env[name] = value
		}
	}
	var own types.MappingWithEquals
	if err := loader.Transform(service["environment"], &own); err != nil {
		return d.at(key).errorf("%w", err)
	}
	for name, value := range own {
		env[name] = nil
		if value != nil {
			env[name] = *value
		}
	}
	service["environment"] = env
	return nil
}

func (d *document) readEnvFile(file any, key string) ([]string, error) {
	path, required := text(file), true
	if long, ok := file.(mapping); ok {
		path = text(long["path"])
		if value, ok := long["required"]; ok {
			var err error
			if required, err = parseBool(text(value)); err != nil {
				return nil, d.at(key).errorf("required %w", err)
			}
		}
	}
	entries, warnings, err := userfile.ReadEnv(d.path(path), d.lookupEnv)
	if err != nil && (required || !errors.Is(err, fs.ErrNotExist)) {
		return nil, d.at(key).errorf("%w", err)
	}
	for _, warning := range warnings {
		d.warnf(d.at(key), "%s", warning)
	}
	return entries, nil
}

// list returns the items of a value that is a list, a single item or absent.
func list(value any) []any {
	switch value := value.(type) {
	case nil:
		return nil
	case []any:
		return value
	default:
		return []any{value}
	}
}
