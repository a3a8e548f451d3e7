package compose

import (
	"cmp"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/docker/cli/cli/compose/loader"
	"github.com/docker/cli/cli/compose/types"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api"
	"skep/api/skep"
	"skep/model"
)

// extensionKey is the key of a service that makes it a native process in a stack file. In a project, it declares
// a site and automatic updates.
const extensionKey = "x-skep"

// extension holds the settings of a process that Compose has no key for.
type extension struct {
	Process    string          `mapstructure:"process" json:"process"`
	StopDelay  *types.Duration `mapstructure:"stop_delay" json:"stop_delay,omitempty"`
	HealthHTTP string          `mapstructure:"health_http" json:"health_http,omitempty"`
	HealthTCP  bool            `mapstructure:"health_tcp" json:"health_tcp,omitempty"`
	HealthPort uint32          `mapstructure:"health_port" json:"health_port,omitempty"`
}

// takeExtension moves x-skep from a service to its extras. Each key overrides that of earlier files.
func (d *document) takeExtension(service mapping, key string, extras *serviceExtras) {
	value, ok := service[extensionKey]
	if !ok {
		return
	}
	delete(service, extensionKey)
	key = join(key, extensionKey)
	settings, ok := value.(mapping)
	if !ok {
		d.failf(key, "must be a mapping with the key process")
		return
	}
	known := []string{"process", "stop_delay", "health_http", "health_tcp", "health_port"}
	for _, name := range sortedKeys(settings) {
		if !slices.Contains(known, name) {
			d.failf(join(key, name), "unknown key; %s", suggestChoice(name, known))
			delete(settings, name)
		}
		switch settings[name].(type) {
		case mapping, []any:
			d.failf(join(key, name), "must be a single value; arguments belong in command")
			delete(settings, name)
		}
	}
	d.coerce(settings, reflect.TypeFor[extension](), key)
	extras.process = cmp.Or(extras.process, &extension{})
	if err := loader.Transform(settings, extras.process); err != nil {
		d.failf(key, "%w", err)
	}
}

// makeProcess replaces the container in spec with a process that has the same settings.
func (s serviceBuilder) makeProcess(spec *api.ServiceSpec, x *extension) {
	s.reportContainerKeys()
	c := spec.Task.GetContainer()
	p := &skep.ProcessSpec{
		Command: x.Process, Args: c.Args, Directory: c.Dir, User: c.User,
		// A variable without a value is not set in swarmctl's environment either.
		Env:        slices.DeleteFunc(c.Env, func(entry string) bool { return !strings.Contains(entry, "=") }),
		StopSignal: c.StopSignal, StopGrace: c.StopGracePeriod, Health: s.probe(c.Healthcheck, x),
	}
	if p.Command == "" && !s.failed[join(s.key, extensionKey)] {
		s.failf(join(s.key, extensionKey), "has no process; set it to the program to run")
	}
	if strings.Contains(p.Command, "/") { // a bare name is looked up in the node's PATH
		p.Command = s.path(p.Command)
	}
	if x.StopDelay != nil {
		p.StopDelay = durationpb.New(time.Duration(*x.StopDelay))
	}
	for _, r := range s.Secrets {
		p.Secrets = append(p.Secrets, &skep.FileReference{Name: s.secretName(r.Source), Target: cmp.Or(r.Target, r.Source), Mode: valueOr(r.Mode, 0)})
	}
	for _, r := range s.Configs {
		p.Configs = append(p.Configs, &skep.FileReference{Name: s.configName(r.Source, "configs"), Target: cmp.Or(r.Target, r.Source), Mode: valueOr(r.Mode, 0)})
	}
	for i, m := range c.Mounts {
		if m.Type != api.Mount_CLUSTER {
			s.failf(s.key+".volumes", "a process uses the node's file system and can mount only volumes of type cluster")
		}
		p.Volumes = append(p.Volumes, &skep.VolumeMount{Source: m.Source, Target: cmp.Or(m.Target, strings.TrimPrefix(s.Volumes[i].Source, "group:")), Readonly: m.Readonly})
	}
	for _, port := range spec.Endpoint.Ports {
		port.PublishMode = api.PortConfig_HOST
	}
	payload, err := anypb.New(p)
	if err != nil {
		s.failf(s.key, "%w", err)
	}
	spec.Task.LogDriver = nil
	spec.Task.Runtime = &api.TaskSpec_Generic{Generic: &api.GenericRuntimeSpec{Kind: model.ProcessKind, Payload: payload}}
}

func (s serviceBuilder) reportContainerKeys() {
	for _, name := range []string{"image", "entrypoint"} {
		if _, set := s.find(join(s.key, name)); set {
			s.failf(join(s.key, name), "conflicts with x-skep, which makes the service a native process; remove one of them")
		}
	}
	for _, name := range []string{
		"cap_add", "cap_drop", "credential_spec", "deploy.resources.limits.pids", "dns", "dns_search", "extra_hosts", "healthcheck.start_interval",
		"hostname", "init", "isolation", "labels", "logging", "networks", "read_only", "stdin_open", "sysctls", "tty", "ulimits",
	} {
		if at, set := s.find(join(s.key, name)); set {
			s.warnf(at, "ignored: applies only to containers")
		}
	}
}

// probe combines the timing in healthcheck with its test or with a probe of x-skep.
func (s serviceBuilder) probe(h *api.HealthConfig, x *extension) *skep.HealthCheck {
	out := &skep.HealthCheck{Interval: unlessZero(h.GetInterval()), Timeout: unlessZero(h.GetTimeout()), StartPeriod: unlessZero(h.GetStartPeriod()), Retries: uint32(h.GetRetries())}
	test := h.GetTest()
	switch {
	case len(test) > 0 && test[0] == "NONE":
		return nil
	case x.HealthHTTP != "" && x.HealthTCP, len(test) > 0 && (x.HealthHTTP != "" || x.HealthTCP):
		s.failf(join(s.key, extensionKey), "set only one of health_http, health_tcp and healthcheck.test")
	case x.HealthHTTP != "":
		out.Probe = &skep.HealthCheck_Http{Http: &skep.HTTPProbe{Path: x.HealthHTTP, Port: x.HealthPort}}
	case x.HealthTCP:
		out.Probe = &skep.HealthCheck_Tcp{Tcp: &skep.TCPProbe{Port: x.HealthPort}}
	case len(test) == 2 && test[0] == "CMD-SHELL":
		out.Probe = &skep.HealthCheck_Command{Command: &skep.CommandProbe{Argv: []string{"/bin/sh", "-c", test[1]}}}
	case len(test) > 1 && test[0] == "CMD":
		out.Probe = &skep.HealthCheck_Command{Command: &skep.CommandProbe{Argv: test[1:]}}
	case h == nil && x.HealthPort == 0, s.failed[s.key+".healthcheck"], s.failed[join(s.key, extensionKey)]:
		return nil
	default:
		s.failf(s.key+".healthcheck", "has no probe: set test to a command, or set x-skep.health_http or x-skep.health_tcp")
	}
	return out
}

// unlessZero omits a duration that the file does not set. Older agents reject a zero.
func unlessZero(d *durationpb.Duration) *durationpb.Duration {
	if d.AsDuration() == 0 {
		return nil
	}
	return d
}
