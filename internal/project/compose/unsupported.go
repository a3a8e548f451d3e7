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
		t.decideFate(place{}.below("jobs"), sortedKeys(t.project.Jobs))
	}
	t.project.Jobs, t.project.Extensions, t.project.Models = nil, nil, nil
	declared := t.project.AllServices().GetProfiles()
	for _, profile := range t.options.Profiles {
		if profile != "*" && !slices.Contains(declared, profile) {
			t.warnf(Position{}, "no service has the profile %.80q; %s",
				profile, suggest(profile, declared, "it has no effect"))
		}
	}
}

func (s serviceTranslator) refuseProcess() {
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
