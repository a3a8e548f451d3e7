package healthreport

import (
	"maps"
	"slices"
	"strings"

	"skep/internal/health/problem"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
)

// checkVersions reports an unfinished upgrade.
func (h *check) checkVersions() {
	versions := map[string][]string{}
	for _, m := range h.managers {
		versions[m.Version] = append(versions[m.Version], m.name())
	}
	for _, m := range h.machines {
		if !h.isManager(m.Engine.GetId()) {
			version := workerVersion(m)
			versions[version] = append(versions[version], state.NodeName(m.Engine))
		}
	}
	if delete(versions, ""); len(versions) < 2 {
		return
	}
	var known []string
	for _, v := range slices.Sorted(maps.Keys(versions)) {
		known = append(known, v+" on "+someNames(versions[v]))
	}
	h.report(finding{kind: problem.MixedVersions, what: "the nodes run different versions of Skep", why: strings.Join(known, ", ")})
}

// workerVersion returns the version of the swarmd of m, or "" if it has none or that is unknown.
func workerVersion(m pair.Machine) string {
	if model.HasRuntime(m.Swarmd, model.RuntimeContainer) { // the version is Docker's
		return ""
	}
	return m.Swarmd.GetDescription().GetEngine().GetEngineVersion()
}
