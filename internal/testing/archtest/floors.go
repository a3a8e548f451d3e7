package archtest

import (
	"fmt"
	"path"
	"slices"
	"strings"
)

// floors lists every folder, from the bottom. A folder imports only those on earlier floors, so no two folders import
// each other. A package belongs to its nearest listed ancestor. docs/ARCHITECTURE.md shows the same order.
var floors = [][]string{
	{"api", "examples"},
	{"internal/sys", "internal/engine/engineclient"},
	{"internal/state"},
	{"model"},
	{"ca", "plugin", "store"},
	{"client", "raft", "internal/access"},
	{"internal/service"},
	{"rpc"},
	{"internal/engine"},
	{"agent", "internal/data"},
	{"internal/sites"},
	{"internal/network", "internal/project"},
	{"internal/images"},
	{"internal/machine", "internal/access/userport"},
	{
		"manager/allocator", "manager/assignments", "manager/csi", "manager/gossip", "manager/issuer",
		"manager/orchestrator", "manager/reaper", "manager/rotator", "manager/scheduler",
	},
	{
		"manager/caserver", "manager/controlapi", "manager/dispatcher", "manager/logbroker",
		"manager/raftserver", "manager/recovery", "manager/resourceapi", "manager/watchapi",
		"internal/jobs", "internal/move",
	},
	{"internal/backup"},
	{"internal/health"},
	{"internal/stack"},
	{"internal/docker"},
	{"cli/output"},
	{"cli/command"},
	{"cli/specflags"},
	{"cli/servicecmd"},
	{"cli/datacmd"},
	{"cli/clustercmd"},
	{"cli/accesscmd", "cli/monitorcmd", "cli/stackcmd"},
	{"cli"},
	{"manager"},
	{"node"},
	{"cmd"},
}

// floorOf returns the listed folder that holds dir, and its floor.
func floorOf(dir string) (folder string, floor int, listed bool) {
	for folder = dir; folder != "."; folder = path.Dir(folder) {
		if floor = slices.IndexFunc(floors, func(folders []string) bool { return slices.Contains(folders, folder) }); floor >= 0 {
			return folder, floor, true
		}
	}
	return "", 0, false
}

// isTestSupport reports whether dir holds test support code, which has no floor.
func isTestSupport(dir string) bool {
	return isInFolder(dir, "internal/testing") || isInFolder(dir, "test") || strings.HasSuffix(dir, "test")
}

// Floors checks that every package is in a folder with a floor, and imports only its own folder and those on lower floors.
// Tests, test/, internal/testing and conformance suites such as storetest may import anything, but production code must not
// import them.
func Floors(t *Tree) []Violation {
	var out []Violation
	for _, p := range t.Packages {
		if isTestSupport(p.Dir) || !p.hasSource() {
			continue
		}
		folder, floor, listed := floorOf(p.Dir)
		if !listed {
			out = append(out, Violation{p.Dir, "the package has no floor",
				"move it into a listed folder, or add its folder to internal/testing/archtest/floors.go"})
			continue
		}
		for _, imported := range p.localImports() {
			if what, fix := checkImport(folder, floor, imported.dir); what != "" {
				out = append(out, Violation{t.at(imported.spec), what, fix})
			}
		}
	}
	return out
}

// checkImport returns the problem and a fix if a package in folder may not import dir.
func checkImport(folder string, floor int, dir string) (what, fix string) {
	if isTestSupport(dir) {
		return fmt.Sprintf("%s imports %s, which is for tests", folder, dir),
			"production code must not import test support: move the code into a folder that has a floor"
	}
	other, otherFloor, listed := floorOf(dir)
	if !listed {
		return "", "" // it is reported for the imported package itself
	}
	if other == folder || otherFloor < floor {
		return "", ""
	}
	return fmt.Sprintf("%s imports %s, but %s is not on a lower floor", folder, dir, other),
		"pass in what the package needs as a value, or give the package its own line in internal/testing/archtest/floors.go"
}
