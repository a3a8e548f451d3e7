package compose

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/paths"
	spec "github.com/compose-spec/compose-go/v2/types"

	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/sys/userfile"
)

// translator rewrites a project with the keys of docker stack deploy. It clears each key that it
// has translated. [keyTable] decides on the keys that are left.
type translator struct {
	*reader
	project *spec.Project
	// awaited holds the services whose completion others wait for.
	awaited map[string]bool
	// selected holds the result of [reader.selectedServices].
	selected map[string]bool
	// devices holds the absolute path of each volume that binds a relative one.
	devices  map[string]string
	swarm    Swarm
	networks Networks
	// written holds all services with their network_mode as the files have it.
	written spec.Services
	// relative holds the sources of the relative mounts, by absolute path.
	relative map[string]*relativeMount
	// elsewhere names the services that must run on another node than this manager.
	elsewhere map[string]bool
	// newlySent holds the files that a service does not have yet, each with the key of its first mount.
	newlySent map[string]string
	// unlabelled holds the bind mounts whose option for SELinux is ignored.
	unlabelled []unlabelledMount
}

// serviceTranslator translates one service.
type serviceTranslator struct {
	*translator
	*spec.ServiceConfig
	key    string // services.NAME
	extras *serviceExtras
}

func (r *reader) translate(ctx context.Context, project *spec.Project) (mapping, error) {
	t := &translator{reader: r, project: project, awaited: map[string]bool{}, devices: map[string]string{}}
	t.relative, t.newlySent = map[string]*relativeMount{}, map[string]string{}
	t.selected = r.selectedServices(project)
	if r.options.Swarm != nil {
		t.swarm = r.options.Swarm(r.name)
	}
	t.networks, t.written = cmp.Or[Networks](r.options.Networks, noNetworks{}), project.AllServices()
	t.checkProject()
	for _, name := range sortedKeys(project.DisabledServices) {
		r.inactive = append(r.inactive, r.serviceName(name))
	}
	services := map[string]serviceTranslator{}
	for name, s := range project.Services {
		services[name] = serviceTranslator{
			translator: t, ServiceConfig: &s, key: "services." + name, extras: r.extrasOf(name),
		}
		for other, d := range s.DependsOn {
			t.awaited[other] = t.awaited[other] || Condition(d.Condition) == Completed
		}
	}
	t.translateBuilds(services)
	t.translateSources()
	t.linkSharedNetworks(services)
	t.planRelativeMounts(services)
	for _, name := range sortedKeys(services) {
		services[name].translate()
		services[name].listIgnoredFiles(ctx)
	}
	checkSharedUpdates(services)
	for _, s := range services {
		s.dropTrackedFiles(ctx)
	}
	t.warnOfPrivateFiles(ctx)
	t.noteUnlabelledMounts()
	t.addLinkAliases(services)
	pinSharingServices(services)
	for name, path := range t.devices {
		project.Volumes[name].DriverOpts["device"] = path
	}
	withAddresses, err := t.encode(services)
	if err != nil {
		return nil, err
	}
	t.takeLocalNetworks(services, withAddresses)
	t.warnOfOverlayLosses()
	t.translateNetworks()
	t.checkStaticAddresses(withAddresses)
	t.translateNames()
	data, err := t.encode(services)
	if err != nil {
		return nil, err
	}
	root, err := decodeJSON(data)
	delete(root, "name")
	t.dropUnapplied(place{}, root)
	return root, err
}

// encode stores the services in the project, and returns that as JSON.
func (t *translator) encode(services map[string]serviceTranslator) ([]byte, error) {
	for name, s := range services {
		t.project.Services[name] = *s.ServiceConfig
	}
	return t.project.MarshalJSON()
}

// localPath resolves a path in a project.
func (t *translator) localPath(path string) string { return t.path(paths.ExpandUser(path)) }

// translateSources prepares the secrets and configs. As in Compose, unused ones need no data.
func (t *translator) translateSources() {
	for name, s := range t.project.Services {
		s.Build = nil // its secrets stay out of the swarm, and each serviceTranslator has its own copy
		t.project.Services[name] = s
	}
	used := t.project.WithoutUnnecessaryResources()
	prepare := func(o spec.FileObjectConfig) spec.FileObjectConfig {
		if o.File != "" {
			o.File = t.localPath(o.File)
		}
		if o.Environment != "" && o.Content != "" { // the value may come from the .env of an included file
			t.env[o.Environment] = o.Content
		}
		return o
	}
	t.project.Secrets, t.project.Configs = used.Secrets, used.Configs
	for name, o := range used.Secrets {
		t.project.Secrets[name] = spec.SecretConfig(prepare(spec.FileObjectConfig(o)))
	}
	for name, o := range used.Configs {
		t.project.Configs[name] = spec.ConfigObjConfig(prepare(spec.FileObjectConfig(o)))
	}
}

func (s serviceTranslator) translate() {
	if s.Deploy == nil {
		s.Deploy = &spec.DeployConfig{}
	}
	s.takeHostSettings()
	s.takeContainerOptions()
	s.refuseProcess()
	s.Profiles = nil // compose-go has selected the services
	s.translateEnvironment()
	s.translateLabels()
	s.translateUpdate()
	s.translateCommand()
	s.translateRestart()
	s.translateHealthCheck()
	s.translatePullPolicy()
	s.translatePlatform()
	s.translateResources()
	s.takeLimits()
	s.translateAttachments()
	s.translatePorts()
	s.translateMounts()
	s.takeContainerExtras()
}

func (s serviceTranslator) note(setting, format string, args ...any) {
	s.warnf(s.at(join(s.key, setting)), format, args...)
}

// translateEnvironment reads env_file. compose-go would do that without a limit.
func (s serviceTranslator) translateEnvironment() {
	own := s.Environment.Resolve(s.lookupEnv)
	outer, vars := own.ToMapping(), own.ToMapping()
	if len(s.EnvFiles) > 0 {
		maps.Copy(outer, s.env)
	}
	for _, f := range s.EnvFiles {
		err := s.readEnvFile(f, outer, vars)
		required := bool(f.Required) && s.selected[s.Name]
		if err != nil && (required || !errors.Is(err, fs.ErrNotExist)) {
			s.failf(s.key+".env_file", "%w", err)
		} else if err != nil {
			s.extras.addMissingEnvFile(f.Path)
		}
		for name, missing := range s.dotEnvGaps[s.localPath(f.Path)] {
			if own[name] == nil {
				s.extras.addUnset(name, missing...)
			}
		}
	}
	s.Environment, s.EnvFiles = vars.ToMappingWithEquals().OverrideBy(own), nil
	for name, value := range s.Environment {
		if value != nil {
			s.Environment[name] = new(escapeTemplate(*value))
		}
	}
}

// escapeTemplate keeps a swarm from expanding a value as a template.
func escapeTemplate(value string) string { return strings.ReplaceAll(value, "{{", `{{"{{"}}`) }

func (s serviceTranslator) readEnvFile(f spec.EnvFile, outer, vars spec.Mapping) error {
	if s.stopped {
		return nil
	}
	if f.Format == "" {
		return s.readDotEnv(s.localPath(f.Path), outer, vars)
	}
	if f.Format != "raw" {
		return errors.New("unknown format; remove it, or choose raw")
	}
	entries, _, err := userfile.ReadEnv(s.localPath(f.Path), s.passThrough(s.extras))
	for _, entry := range entries {
		name, value, _ := strings.Cut(entry, "=")
		vars[name], err = value, s.charge(s.at(s.key+".env_file"), 1, len(entry))
	}
	return err
}

func (s serviceTranslator) translateLabels() {
	labels := spec.Labels{}
	for _, file := range s.LabelFiles {
		if err := s.readEnvFile(spec.EnvFile{Path: file}, nil, spec.Mapping(labels)); err != nil {
			s.failf(s.key+".label_file", "%w", err)
		}
	}
	maps.Copy(labels, s.Labels)
	s.Labels, s.LabelFiles = labels, nil
	s.warnOfStraySite()
	// In a swarm, Traefik reads the labels of services instead of containers.
	if settings, isSite := s.siteSettings(); isSite {
		s.extras.declaresSite = true
		s.translateSite(settings)
	} else if !slices.ContainsFunc(sortedKeys(s.Deploy.Labels), isTraefikLabel) {
		for name, value := range labels {
			if isTraefikLabel(name) {
				s.Deploy.Labels = s.Deploy.Labels.Add(name, value)
			}
		}
		s.addTraefikPorts()
	}
	s.Deploy.Labels = s.Deploy.Labels.Add(state.ComposeLabel, "true")
}

func (s serviceTranslator) translateCommand() {
	// A spec cannot hold an empty entrypoint, but any other replaces the image's.
	if s.Entrypoint != nil && len(s.Entrypoint) == 0 && len(s.Command) > 0 {
		s.Entrypoint, s.Command = s.Command, nil
	}
	if s.HealthCheck != nil && s.HealthCheck.Disable {
		s.HealthCheck.Test = nil
	}
}

func (s serviceTranslator) translateRestart() {
	if _, written := s.find(join(s.key, "restart")); !written && s.Deploy.RestartPolicy != nil {
		s.Restart = "" // compose-go has derived it from the policy
	}
	unset := s.Deploy.RestartPolicy == nil && (s.Restart == "" || s.Restart == spec.RestartPolicyNo)
	if s.awaited[s.Name] && !strings.HasSuffix(s.Deploy.Mode, "-job") {
		s.Deploy.Mode = cmp.Or(s.Deploy.Mode, "replicated") + "-job"
		if s.Deploy.UpdateConfig != nil || s.Deploy.RollbackConfig != nil {
			s.note("deploy", "update_config and rollback_config are ignored: the service is a job")
			s.Deploy.UpdateConfig, s.Deploy.RollbackConfig = nil, nil
		}
	}
	switch {
	case unset && strings.HasSuffix(s.Deploy.Mode, "-job"):
		s.Restart, s.Deploy.RestartPolicy = "", &spec.RestartPolicy{Condition: "none"}
	case unset:
		if s.Restart == spec.RestartPolicyNo {
			s.extras.restart = skep.StackService_NEVER
		} else if len(s.containerPorts()) == 0 {
			s.extras.restart = skep.StackService_ONLY_A_SERVER
		}
		s.Restart = spec.RestartPolicyOnFailure // with the condition none, it would not survive a reboot or a drain
	}
}

// translateResources moves settings into deploy. compose-go has rejected conflicting values.
func (s serviceTranslator) translateResources() {
	resources := &s.Deploy.Resources
	limits := valueOr(resources.Limits, spec.Resource{})
	limits.NanoCPUs = cmp.Or(limits.NanoCPUs, spec.NanoCPUs(s.CPUS))
	limits.MemoryBytes = max(0, cmp.Or(limits.MemoryBytes, s.MemLimit))
	limits.Pids = max(0, cmp.Or(limits.Pids, s.PidsLimit)) // -1 is no limit
	if limits.NanoCPUs != 0 || limits.MemoryBytes != 0 || limits.Pids != 0 || resources.Limits != nil {
		resources.Limits = &limits
	}
	if s.MemReservation != 0 {
		resources.Reservations = cmp.Or(resources.Reservations, &spec.Resource{})
		resources.Reservations.MemoryBytes = s.MemReservation
	}
	s.Deploy.Replicas = cmp.Or(s.Scale, s.Deploy.Replicas)
	s.CPUS, s.MemLimit, s.MemReservation, s.PidsLimit, s.Scale = 0, 0, 0, 0, nil
}
