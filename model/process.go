package model

import (
	"io/fs"
	"iter"
	"path"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api"
	"skep/api/skep"
)

// ProcessKind is the kind of a GenericRuntimeSpec whose payload is a
// skep.v1.ProcessSpec: a native process.
const ProcessKind = "process"

const (
	minProbeDuration = time.Millisecond
	maxFileMode      = 0o777
)

// Process decodes the process that a task runs. It returns nil and no error when
// the task is something else, and an error of kind Invalid when the payload is
// not a ProcessSpec.
func Process(spec *api.TaskSpec) (*skep.ProcessSpec, error) {
	g := spec.GetGeneric()
	if g.GetKind() != ProcessKind {
		return nil, nil
	}
	p := &skep.ProcessSpec{}
	if !g.GetPayload().MessageIs(p) {
		return nil, Errorf(Invalid, "task.generic.payload has type %.200q: must be skep.v1.ProcessSpec", g.GetPayload().GetTypeUrl())
	}
	if err := g.GetPayload().UnmarshalTo(p); err != nil {
		return nil, Errorf(Invalid, "task.generic.payload cannot be decoded as a skep.v1.ProcessSpec: %w", err)
	}
	return p, nil
}

// checkProcess validates a process task. Its secrets and configs must also be resource
// references, because the dispatcher does not decode the payload.
func checkProcess(spec *api.TaskSpec) error {
	p, err := Process(spec)
	if err != nil {
		return err
	}
	if err := CheckWellFormed("process", p); err != nil {
		return err
	}
	if driver := spec.GetLogDriver().GetName(); driver != "" {
		return Errorf(Invalid, "task.log_driver is %.80q: processes do not support log drivers; remove it and use 'swarmctl task logs'", driver)
	}
	if err := checkCommandLine(p); err != nil {
		return err
	}
	if s := p.GetStopSignal(); s != "" && !validSignal(s) {
		return Errorf(Invalid, "process.stop_signal %.80q is not a signal; write it as SIGTERM, SIGINT or SIGUSR1, or as a number", s)
	}
	if err := checkProcessFiles("secrets", p.GetSecrets(), SecretsOf(spec)); err != nil {
		return err
	}
	if err := checkProcessFiles("configs", p.GetConfigs(), ConfigsOf(spec)); err != nil {
		return err
	}
	if err := checkProcessVolumes(p.GetVolumes()); err != nil {
		return err
	}
	return checkProbe(p.GetHealth())
}

// checkProcessVolumes requires each volume to map to a distinct environment variable.
func checkProcessVolumes(mounts []*skep.VolumeMount) error {
	taken := make(map[string]bool, len(mounts))
	for i, m := range mounts {
		if strings.TrimPrefix(m.GetSource(), groupPrefix) == "" {
			return Errorf(Invalid, "process.volumes.%d has no source: specify a volume name or %sNAME", i, groupPrefix)
		}
		variable := Variable(targetOf(m))
		if taken[variable] {
			return Errorf(Invalid, "process.volumes.%d has a conflicting target %.80q: another volume already uses SKEP_VOLUME_%s", i, targetOf(m), variable)
		}
		taken[variable] = true
	}
	return nil
}

func checkCommandLine(p *skep.ProcessSpec) error {
	if p.GetCommand() == "" {
		return Errorf(Invalid, "process.command is empty: specify a program name or path")
	}
	texts := append([]string{p.GetCommand(), p.GetDirectory(), p.GetUser()}, p.GetArgs()...)
	for _, text := range append(texts, p.GetEnv()...) {
		if strings.ContainsRune(text, 0) {
			return Errorf(Invalid, "process: %.80q must not contain a NUL byte", text)
		}
	}
	for i, env := range p.GetEnv() {
		if name, _, ok := strings.Cut(env, "="); !ok || name == "" {
			return Errorf(Invalid, "process.env.%d is %.80q: expected NAME=value", i, env)
		}
	}
	if user, group, colon := strings.Cut(p.GetUser(), ":"); p.GetUser() != "" &&
		(user == "" || colon && group == "" || strings.Contains(group, ":")) {
		return Errorf(Invalid, "process.user is %.80q: expected user or user:group, by name or number", p.GetUser())
	}
	return nil
}

// checkProcessFiles requires each file to appear in references and to have a unique path inside
// the task's directory.
func checkProcessFiles(field string, files []*skep.FileReference, references iter.Seq[Reference]) error {
	what := strings.TrimSuffix(field, "s")
	referred := make(map[string]bool)
	for r := range references {
		referred[r.ID] = true
	}
	taken := make(map[string]bool, len(files))
	for i, f := range files {
		if f.GetId() == "" || f.GetName() == "" {
			return Errorf(Invalid, "process.%s.%d is incomplete: the %s ID and name are required", field, i, what)
		}
		if !referred[f.GetId()] {
			return Errorf(Invalid, "process.%s.%d refers to %.80q: add it to task.resource_references as a %s", field, i, f.GetName(), what)
		}
		target := FileTarget(f)
		if !fs.ValidPath(target) || target == "." {
			return Errorf(Invalid, "process.%s.%d has invalid target %.200q: must be a relative path without . or ..", field, i, target)
		}
		if taken[target] {
			return Errorf(Invalid, "process.%s.%d has a conflicting target: %.200q is already in use", field, i, target)
		}
		if f.GetMode() > maxFileMode {
			return Errorf(Invalid, "process.%s.%d has mode %#o: only permission bits (%#o) are allowed", field, i, f.GetMode(), maxFileMode)
		}
		taken[target] = true
	}
	for target := range taken {
		for dir := path.Dir(target); dir != "."; dir = path.Dir(dir) {
			if taken[dir] {
				return Errorf(Invalid, "process.%s: %.200q is both a file and a parent directory of %.200q; choose another target", field, dir, target)
			}
		}
	}
	return nil
}

// FileTarget returns f's path relative to the task's secrets or configs directory.
func FileTarget(f *skep.FileReference) string {
	if f.GetTarget() != "" {
		return f.GetTarget()
	}
	return f.GetName()
}

func checkProbe(h *skep.HealthCheck) error {
	if h == nil {
		return nil
	}
	switch p := h.GetProbe().(type) {
	case *skep.HealthCheck_Command:
		if argv := p.Command.GetArgv(); len(argv) == 0 || argv[0] == "" {
			return Errorf(Invalid, "process.health.command.argv is empty: specify a program and its arguments")
		}
	case *skep.HealthCheck_Http:
		if !strings.HasPrefix(p.Http.GetPath(), "/") {
			return Errorf(Invalid, "process.health.http.path is %.200q: must start with /", p.Http.GetPath())
		}
	case *skep.HealthCheck_Tcp:
	default:
		return Errorf(Invalid, "process.health has no probe: set command, http or tcp")
	}
	if port := max(h.GetHttp().GetPort(), h.GetTcp().GetPort()); port > maxPort {
		return Errorf(Invalid, "process.health probes port %d: the maximum port is %d", port, maxPort)
	}
	for _, d := range []struct {
		name  string
		value *durationpb.Duration
	}{{"interval", h.GetInterval()}, {"timeout", h.GetTimeout()}} {
		if v := d.value.AsDuration(); v != 0 && v < minProbeDuration {
			return Errorf(Invalid, "process.health.%s is %v: must be at least %v, or 0 for the default", d.name, v, minProbeDuration)
		}
	}
	return nil
}

// checkProbedPort requires a published port if the health probe has no port of its own.
func checkProbedPort(spec *api.ServiceSpec) error {
	p, err := Process(spec.GetTask())
	if err != nil {
		return err
	}
	http, tcp := p.GetHealth().GetHttp(), p.GetHealth().GetTcp()
	probes := http != nil && http.GetPort() == 0 || tcp != nil && tcp.GetPort() == 0
	if probes && len(spec.GetEndpoint().GetPorts()) == 0 {
		return Errorf(Invalid, "process.health has no port and the service has no ports: publish one (endpoint.ports) or set the probe's port")
	}
	return nil
}

// validSignal reports whether text is a signal number or name. Case and the SIG prefix are
// ignored.
func validSignal(text string) bool {
	const highest = 64
	if n, err := strconv.Atoi(text); err == nil {
		return n > 0 && n <= highest
	}
	switch strings.TrimPrefix(strings.ToUpper(text), "SIG") {
	case "ABRT", "ALRM", "BUS", "CHLD", "CONT", "FPE", "HUP", "ILL", "INT", "IO", "KILL", "PIPE", "PROF", "PWR", "QUIT", "SEGV",
		"STOP", "SYS", "TERM", "TRAP", "TSTP", "TTIN", "TTOU", "URG", "USR1", "USR2", "VTALRM", "WINCH", "XCPU", "XFSZ":
		return true
	}
	return false
}
