package compose

import (
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/internal/engine/olderengine"
)

// unsupported reports a setting that a service needs and a swarm lacks. It returns whether the user
// has chosen to do without it.
func (t *translator) unsupported(key, why string) (ignored bool) {
	if t.options.IgnoreUnsupported {
		return true
	}
	remedy := "remove it, or add --ignore-unsupported"
	if strings.HasPrefix(key, "services.") {
		remedy = `remove it, add --ignore-unsupported, or follow "Keep one service under Compose" in docs/recipes.md`
	}
	t.failf(key, "%s; %s", why, remedy)
	return false
}

// dropUnsupported is for a setting that the caller drops, so that no later step warns about it.
func (t *translator) dropUnsupported(key, why string) {
	if t.unsupported(key, why) {
		t.warnf(t.at(key), "ignored: %s", why)
	}
}

func (t *translator) checkProject() {
	if len(t.project.Jobs) > 0 {
		t.dropUnsupported("jobs", "a stack has no triggered jobs")
	}
	t.project.Jobs, t.project.Extensions, t.project.Models = nil, nil, nil // a service that uses a model is reported
	declared := t.project.AllServices().GetProfiles()
	for _, profile := range t.options.Profiles {
		if profile != "*" && !slices.Contains(declared, profile) {
			t.warnf(Position{}, "no service has the profile %.80q; %s",
				profile, suggest(profile, declared, "it has no effect"))
		}
	}
}

func (s serviceTranslator) checkSupported() {
	const (
		namespaces = "a service can share this namespace only with the host"
		hooks      = "a swarm runs no hooks"
	)
	for _, c := range []struct {
		setting string
		used    bool
		why     string
	}{
		{"pid", s.Pid != "", namespaces},
		{"ipc", strings.Contains(s.Ipc, ":"), namespaces},
		{"uts", s.Uts != "", namespaces},
		{"userns_mode", s.UserNSMode != "", namespaces},
		{"volumes_from", len(s.VolumesFrom) > 0, "services can share only named volumes"},
		{"volume_driver", s.VolumeDriver != "", "a swarm takes the driver from the volume's declaration"},
		{"use_api_socket", s.UseAPISocket, "a service gets the Docker socket only from a bind mount"},
		{"pre_start", len(s.PreStart) > 0, hooks},
		{"post_start", len(s.PostStart) > 0, hooks},
		{"pre_stop", len(s.PreStop) > 0, hooks},
		{"provider", s.Provider != nil, "a swarm has no providers"},
		{"models", len(s.Models) > 0, "a swarm runs no models"},
	} {
		if c.used {
			s.unsupported(join(s.key, c.setting), c.why)
		}
	}
	if _, set := s.find(join(s.key, extensionKey+".process")); set {
		s.failf(join(s.key, extensionKey), "a project has no process services; deploy the file without --compose")
	}
}

// CheckEngines returns an [Error] if a service could run on an engine that ignores its security options,
// or warnings with IgnoreUnsupported.
func (s *Stack) CheckEngines(nodes []*api.Node) ([]Warning, error) {
	var found []Warning
	for _, service := range s.Services {
		task := service.Spec.GetTask()
		if !olderengine.HasSecurityOptions(task.GetContainer()) {
			continue
		}
		if hosts := olderengine.Lacking(olderengine.SecurityOptions, nodes, task); len(hosts) > 0 {
			found = append(found, Warning{
				Source: s.builder.at(service.Source.Key + ".security_opt"),
				Message: fmt.Sprintf("has no effect on %.200s, because Docker before version 25 ignores "+
					"no-new-privileges, seccomp and apparmor in a swarm", strings.Join(hosts, ", ")),
			})
		}
	}
	if found = s.builder.sorted(found); len(found) == 0 || s.builder.options.IgnoreUnsupported {
		return found, nil
	}
	for i := range found {
		found[i].Message += "; upgrade Docker, constrain the service to other nodes, or add --ignore-unsupported"
	}
	return nil, &Error{Problems: found}
}
