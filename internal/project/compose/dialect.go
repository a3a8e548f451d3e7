package compose

import (
	"errors"
	"io/fs"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/docker/cli/cli/compose/loader"
	"github.com/docker/cli/cli/compose/types"

	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/sys/userfile"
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
	// network and bound hold the isolation that is lost with network_mode and with each port's address.
	network *Exposure
	bound   map[portID]*Exposure
	// unset holds the gaps that env_file leaves.
	unset []UnsetVariable

	// These are set only for a project.
	container  containerExtras
	pin        *skep.NodePin
	paths      []*skep.ProjectPath
	liveFiles  []*skep.LiveFile
	restart    skep.StackService_Restart
	localPaths []LocalPath
	creatable  []string
	build      *Build
	loopback   []state.LoopbackPort
	keepsImage bool
	neverPulls bool
	pullsImage bool
	platform   string

	// portTargets holds the target of each entry in ports, as expose would have it.
	portTargets []string
	// wantsIPv6 holds the state.PortEntryText of each published port that is not bound only to 0.0.0.0.
	wantsIPv6 map[string]bool

	host                state.HostSettings
	droppedHostSettings bool
	limits              state.Limits

	emptyFolders  []string
	shrunk        []shrunkFolder
	movedFolders  []*skep.MovedFolder
	privateFiles  []PrivateFiles
	folderLayouts []*skep.FolderLayout
	// siteNetwork is the key of the network that the service joins only because of x-skep.
	siteNetwork  string
	declaresSite bool
	// withoutNameAlias holds the keys of the networks that have use_service_name_alias: false.
	withoutNameAlias map[string]bool
	// containerName is the name that Compose gives the first container.
	containerName string
	// expose holds the entries of that key.
	expose []string
	// guessedPorts holds the labels for Traefik's swarm provider that the files lack, each with its port, or 0 if there is none.
	guessedPorts map[string]int
}

func (r *reader) extrasOf(name string) *serviceExtras {
	if r.extras[name] == nil {
		r.extras[name] = &serviceExtras{dependsOn: map[string]Dependency{}, bound: map[portID]*Exposure{}}
	}
	return r.extras[name]
}

// dropUnvalidated removes the keys that have no effect and that the schema may reject, although
// Docker accepts them or their meaning is clear.
func (d *document) dropUnvalidated() {
	d.dropExtensions()
	for name, value := range child(d.root, "services") {
		service, _ := value.(mapping)
		if _, ok := service["network_mode"]; ok {
			d.takeNetworkMode(service, name)
		}
		limits := child(service, "ulimits")
		for limit := range limits {
			if limit != strings.ToLower(limit) {
				delete(limits, limit)
				d.warnf(d.at("services."+name+".ulimits."+limit), "ignored: write the name in lowercase")
			}
		}
		for _, key := range append([]string{"container_name"}, types.UnsupportedProperties...) {
			if _, ok := service[key]; ok && key != "restart" { // Docker lists restart, but applies it
				d.ignore(service, "services."+name, key)
			}
		}
	}
}

// dropExtensions removes the version, and the top-level keys that are extensions or empty.
func (d *document) dropExtensions() {
	maps.DeleteFunc(d.root, func(name string, value any) bool {
		extension := strings.HasPrefix(name, "x-") && name != extensionKey
		empty := value == nil && sectionType(name) != nil
		return name == "version" || extension || empty
	})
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

// reduce rewrites a validated file into the dialect of Docker's loader.
func (d *document) reduce() {
	for _, section := range sortedKeys(d.root) {
		t := sectionType(section)
		switch {
		case section == "include":
			d.failf(section, "not supported in stack files; add --compose, or pass each file with --compose-file")
			d.incomplete = true
			continue
		case section == extensionKey:
			d.failf(section, "belongs under a service")
			continue
		case t == nil:
			d.ignore(d.root, "", section)
			continue
		}
		objects := child(d.root, section)
		for _, name := range sortedKeys(objects) {
			if object := child(objects, name); section == "services" {
				d.reduceService(name, object, t)
			} else if !d.reduceObject(section, name, object, t) {
				delete(objects, name)
			}
		}
	}
	dropRemovedItems(d.root)
}

// dropRemovedItems closes the gaps that invalid and ignored items have left in lists.
func dropRemovedItems(m mapping) {
	for key, value := range m {
		switch value := value.(type) {
		case mapping:
			dropRemovedItems(value)
		case []any:
			m[key] = slices.DeleteFunc(value, func(item any) bool { return item == nil })
		}
	}
}

// reduceObject reduces a network, volume, secret or config, and reports whether it is valid.
func (d *document) reduceObject(section, name string, object mapping, t reflect.Type) bool {
	key := join(section, name)
	if external, ok := object["external"].(mapping); ok { // the deprecated external.name
		if externalName, ok := external["name"]; ok {
			if object["name"] != nil && object["name"] != externalName {
				d.failf(key+".external.name", "conflicts with name; keep only name")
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
	d.coerce(object, t, key)
	switch {
	case d.failed[key]:
	case section == "volumes":
		if _, err := loader.LoadVolumes(mapping{name: object}, ""); err != nil {
			d.failf(key, "%w", err)
		}
	case section == "secrets", section == "configs":
		sources := slices.DeleteFunc([]string{"file", "driver", contentKey, variableKey}, func(k string) bool { return object[k] == nil })
		if object["external"] != true && len(sources) != 1 {
			d.failf(key, "needs exactly one source of data, such as file, or external: true")
		}
	}
	return !d.failed[key]
}

func (d *document) reduceService(name string, service mapping, t reflect.Type) {
	key, extras := "services."+name, d.extrasOf(name)
	if _, ok := service["extends"]; ok {
		d.failf(key+".extends", "not supported in stack files; add --compose, or use a YAML anchor")
	}
	d.takeDependencies(service, key, extras)
	for _, profile := range list(service["profiles"]) {
		extras.profiles = append(extras.profiles, text(profile))
	}
	delete(service, "profiles")
	d.takeExtension(service, key, extras)
	d.reportPassedVariables(service, key+".environment")
	d.fail(d.takeEnvFiles(service, key, extras))
	d.coerce(service, t, key)
	if d.failed[key+".ulimits"] { // Docker's loader panics on half a limit
		delete(service, "ulimits")
	}
	if entrypoint := service["entrypoint"]; entrypoint != nil && (entrypoint == "" || len(list(entrypoint)) == 0) {
		d.warnf(d.at(key+".entrypoint"),
			"ignored: an empty entrypoint leaves the image's in place; set it to the program to run")
	}
	volumes := list(service["volumes"])
	for i, item := range volumes {
		if volume, ok := item.(mapping); ok && volume["type"] == "bind" && text(volume["source"]) == "" {
			entryKey := itemKey(key+".volumes", i)
			d.unset[entryKey] = d.unset[entryKey+".source"]
			d.failf(entryKey, "a bind mount needs a source")
			volumes[i] = nil
		}
	}
	if child(service, "healthcheck")["test"] != nil {
		extras.healthTests++
	}
	d.expandPorts(service, key+".ports", extras)
}

// reportPassedVariables checks the entries of environment that take their values from swarmctl's.
func (d *document) reportPassedVariables(service mapping, key string) {
	for name, value := range child(service, "environment") {
		if value == nil {
			d.reportUnread(d.at(join(key, name)), name)
		}
	}
	for i, entry := range list(service["environment"]) {
		if name, ok := entry.(string); ok {
			d.reportUnread(d.at(itemKey(key, i)), name)
		}
	}
}

// takeEnvFiles moves the variables of env_file into environment, which takes precedence. Docker's
// loader would read the files without a limit, and with the process's own environment.
func (d *document) takeEnvFiles(service mapping, key string, extras *serviceExtras) error {
	key += ".env_file"
	files := list(service["env_file"])
	delete(service, "env_file")
	if len(files) == 0 || d.stopped || slices.Contains(files, nil) || d.failed[parentOf(key)+".environment"] {
		return nil
	}
	env := mapping{}
	for _, file := range files {
		entries, err := d.readEnvFile(file, key, extras)
		d.fail(err)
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

func (d *document) readEnvFile(file any, key string, extras *serviceExtras) ([]string, error) {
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
	entries, warnings, err := userfile.ReadEnv(d.path(path), d.passThrough(extras))
	if err != nil && (required || !errors.Is(err, fs.ErrNotExist)) {
		return nil, d.at(key).errorf("%w", err)
	}
	if err != nil {
		extras.addMissingEnvFile(path)
	}
	for _, warning := range warnings {
		d.warnf(d.at(key), "%s", warning)
	}
	return entries, nil
}
