package stack

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"skep/api"
	"skep/internal/state"
	"skep/store"
)

// composeWarnings returns the warnings that concern --compose. old is nil for a new service.
func (r *request) composeWarnings(s *store.Snapshot, old *api.Service, spec *api.ServiceSpec) []string {
	var warnings []string
	switch was, is := state.FromCompose(old.GetSpec()), state.FromCompose(spec); {
	case old == nil, was == is, r.options.Rollback:
	case was:
		warnings = append(warnings, "last deployed with --compose; without it, the files mean something else")
	default:
		warnings = append(warnings, "last deployed without --compose; with it, the files mean something else")
	}
	p := spec.GetTask().GetContainer().GetPrivileges()
	if p.GetNoNewPrivileges() || p.GetSeccomp() != nil || p.GetApparmor() != nil {
		if hosts := enginesWithoutSecurityOptions(s); len(hosts) > 0 {
			warnings = append(warnings, fmt.Sprintf("security_opt has no effect on %.200s: Docker before version 25 "+
				"ignores no-new-privileges, seccomp and apparmor in a swarm; upgrade it", strings.Join(hosts, ", ")))
		}
	}
	return warnings
}

// enginesWithoutSecurityOptions returns the hostnames of the Docker Engines before version 25.
func enginesWithoutSecurityOptions(s *store.Snapshot) []string {
	const oldestSwarm, firstWithOptions = 17, 25 // a process executor reports Skep's version
	var hosts []string
	for n := range s.Nodes.All() {
		major, _, _ := strings.Cut(n.GetDescription().GetEngine().GetEngineVersion(), ".")
		if version, _ := strconv.Atoi(major); version >= oldestSwarm && version < firstWithOptions {
			hosts = append(hosts, n.GetDescription().GetHostname())
		}
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}
