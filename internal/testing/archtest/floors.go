package archtest

import (
	"fmt"
	"slices"
	"strings"
)

// floors lists the folders under internal/, from the bottom. A folder imports only those on earlier floors, so no two
// folders import each other. docs/ARCHITECTURE.md shows the same order.
var floors = [][]string{
	{"sys", "text"},
	{"state"},
	{"access"},
	{"feature", "observe"},
	{"tunnel", "workload"},
	{"volumes"},
	{"sites"},
	{"docker", "placement"},
	{"images", "jobs", "move"},
	{"backup", "userport"},
	{"health"},
	{"dashboard", "stack"},
	{"machine"},
	{"takeover"},
}

func isInternal(dir string) bool { return dir == "internal" || strings.HasPrefix(dir, "internal/") }

// floorOf returns the folder under internal/ that holds dir, and its floor, which is -1 if the folder is not listed.
func floorOf(dir string) (folder string, floor int) {
	folder, _, _ = strings.Cut(strings.TrimPrefix(dir, "internal/"), "/")
	return folder, slices.IndexFunc(floors, func(folders []string) bool { return slices.Contains(folders, folder) })
}

// Floors checks that every folder under internal/ has a floor, and imports only folders on lower ones.
func Floors(t *Tree) []Violation {
	var out []Violation
	for _, p := range t.Packages {
		if !isInternal(p.Dir) || isTestSupport(p.Dir) || !p.hasSource() {
			continue
		}
		folder, floor := floorOf(p.Dir)
		if floor < 0 {
			out = append(out, Violation{p.Dir, fmt.Sprintf("the folder internal/%s has no floor", folder),
				"move the package into a listed folder, or add its folder to internal/testing/archtest/floors.go"})
			continue
		}
		for _, imported := range p.localImports() {
			if !isInternal(imported.dir) {
				continue
			}
			other, otherFloor := floorOf(imported.dir)
			if other == folder || otherFloor < floor {
				continue
			}
			out = append(out, Violation{t.at(imported.spec),
				fmt.Sprintf("internal/%s imports %s, but internal/%s is not on a lower floor", folder, imported.dir, other),
				"import lower floors only: move the shared code down, or pass it in as a value"})
		}
	}
	return out
}
