package archtest

import (
	"fmt"
	"path"
	"strings"
)

// layers says on which layer each folder stands; a package imports lower
// layers only. A folder that is not listed stands where the nearest listed
// folder above it stands, as a part of that one. docs/ARCHITECTURE.md shows
// the same table with what each folder is for.
var layers = map[string]int{
	"api":                1,
	"internal/cleantext": 1,
	"internal/backoff":   1,
	"internal/escape":    1,
	"internal/version":   1,

	"api/networkdb": 2,
	"api/skep":      2,
	"internal/pair": 2,
	"processors":    2,
	"vfs":           2,

	"internal/snappb": 3,
	"model":           3,

	"store":                      4,
	"internal/logstream":         4,
	"internal/unixsocket":        4,
	"template":                   4,
	"internal/registry":          4,
	"internal/dockerapi/convert": 4,

	"agent/exec": 5,
	"ca":         5,
	"loop":       5,
	"plugin":     5,

	"agent/csi":            6,
	"agent/exec/docker":    6,
	"agent/exec/fake":      6,
	"agent/exec/process":   6,
	"client":               6,
	"control/allocator":    6,
	"control/csi":          6,
	"control/dispatch":     6,
	"control/issuer":       6,
	"control/orchestrator": 6,
	"control/reaper":       6,
	"control/rotator":      6,
	"control/scheduler":    6,
	"gossip":               6,
	"raft":                 6,
	"rpc":                  6,

	"agent":                7,
	"cli":                  7,
	"internal/dockerapi":   7,
	"internal/localengine": 7,
	"internal/pairserver":  7,
	"rpc/caserver":         7,
	"rpc/controlapi":       7,
	"rpc/dispatcher":       7,
	"rpc/insight":          7,
	"rpc/logbroker":        7,
	"rpc/raftserver":       7,
	"rpc/recovery":         7,
	"rpc/resourceapi":      7,
	"rpc/watchapi":         7,
	"manager":              8,
	"node":                 9,
	"cmd/swarmbench":       10,
	"cmd/swarmctl":         10,
	"cmd/swarmd":           10,
	"examples":             10,
}

// standing finds the listed folder that dir is or is a part of.
func standing(dir string) (folder string, layer int, ok bool) {
	for folder = dir; folder != "."; folder = path.Dir(folder) {
		if layer, ok = layers[folder]; ok {
			return folder, layer, true
		}
	}
	return "", 0, false
}

// outside reports whether dir stands outside the layers: what only tests and
// tools of this tree are built from.
func outside(dir string) bool {
	return strings.HasPrefix(dir, "internal/testing/") || strings.HasSuffix(dir, "test")
}

// Layers checks that every package has a layer and imports lower ones only.
// Tests, internal/ and suites for an interface (exectest, storetest) may import
// what they like, and nothing that ships may import those.
func Layers(t *Tree) []Breach {
	var out []Breach
	for _, p := range t.Packages {
		if outside(p.Dir) || !p.ships() {
			continue
		}
		folder, layer, ok := standing(p.Dir)
		if !ok {
			out = append(out, Breach{p.Dir, "the package has no layer",
				"give it a layer in internal/testing/archtest/layers.go and a line in docs/ARCHITECTURE.md"})
			continue
		}
		for _, f := range p.Files {
			if f.Test {
				continue
			}
			for _, spec := range f.Syntax.Imports {
				dir, ok := local(importPath(spec))
				if !ok {
					continue
				}
				if what, do := judge(folder, layer, dir); what != "" {
					out = append(out, Breach{t.at(spec), what, do})
				}
			}
		}
	}
	return out
}

// judge says what is wrong, if anything, when a package of folder imports dir.
func judge(folder string, layer int, dir string) (what, do string) {
	if outside(dir) {
		return fmt.Sprintf("%s imports %s, which is for tests", folder, dir),
			"what ships builds on packages that have a layer: move the piece that is needed into one"
	}
	other, otherLayer, ok := standing(dir)
	switch {
	case !ok, other == folder, otherLayer < layer:
		return "", "" // one without a layer is told of where it stands
	case otherLayer == layer:
		return fmt.Sprintf("%s imports %s, which is on its own layer %d", folder, dir, layer),
			"a package imports lower layers only: declare the small interface that is needed and let a higher layer hand it in"
	default:
		return fmt.Sprintf("%s (layer %d) imports %s (layer %d)", folder, layer, dir, otherLayer),
			"a package imports lower layers only: move what is shared down, or take it as a value"
	}
}
