package archtest

import (
	"fmt"
	"path"
	"strings"
)

// layers orders what [floors] cannot: the packages outside internal/, among themselves and against those inside it.
// An unlisted directory belongs to its nearest listed ancestor.
var layers = map[string]int{
	"api": 0,

	"api/skep":       1,
	"examples/https": 1,
	"internal/sys":   1,
	"internal/text":  1,

	"api/networkdb":    2,
	"internal/state":   2,
	"internal/sys/vfs": 2,

	"model": 3,

	"store":          4,
	"model/template": 4,

	// What the control loops and rpc may use
	"internal":                    5,
	"internal/workload/inputshim": 5,
	"store/collection":            5,
	"store/revision":              5,
	"store/swarmds":               5,
	"model/swarmname":             5,
	"internal/sys/unixsocket":     5,

	"agent/exec":      6,
	"ca":              6,
	"store/loop":      6,
	"internal/plugin": 6,

	"agent/csi":                 7,
	"agent/exec/docker":         7,
	"agent/exec/fake":           7,
	"agent/exec/process":        7,
	"client":                    7,
	"manager/allocator":         7,
	"manager/csi":               7,
	"manager/assignments":       7,
	"manager/issuer":            7,
	"manager/orchestrator":      7,
	"manager/reaper":            7,
	"manager/rotator":           7,
	"manager/scheduler":         7,
	"manager/gossip":            7,
	"raft":                      7,
	"rpc":                       7,
	"internal/workload/silence": 7,

	// What uses the control loops or rpc
	"agent":                      8,
	"manager/caserver":           8,
	"manager/controlapi":         8,
	"manager/dispatcher":         8,
	"manager/logbroker":          8,
	"manager/raftserver":         8,
	"manager/recovery":           8,
	"manager/resourceapi":        8,
	"manager/watchapi":           8,
	"internal/access/volumes":    8,
	"internal/backup":            8,
	"internal/dashboard":         8,
	"internal/docker/dockerapi":  8,
	"internal/docker/hostserver": 8,
	"internal/docker/pairserver": 8,
	"internal/health":            8,
	"internal/jobs/oneoff":       8,
	"internal/jobs/runner":       8,
	"internal/move":              8,
	"internal/tunnel/relay":      8,
	"internal/userport":          8,
	"internal/volumes/operation": 8,

	"internal/health/insight": 9,
	"internal/machine":        9,
	"internal/stack":          9,
	"internal/takeover":       9,

	"cli":     10,
	"manager": 10,

	"node": 11,

	"cmd/swarmbench": 12,
	"cmd/swarmctl":   12,
	"cmd/swarmd":     12,
	"examples":       12,
}

// layerOf returns dir or its nearest ancestor in layers, and that directory's layer.
func layerOf(dir string) (folder string, layer int, ok bool) {
	for folder = dir; folder != "."; folder = path.Dir(folder) {
		if layer, ok = layers[folder]; ok {
			return folder, layer, true
		}
	}
	return "", 0, false
}

// isTestSupport reports whether dir holds test support code, which has no layer.
func isTestSupport(dir string) bool {
	return strings.HasPrefix(dir, "internal/testing/") || strings.HasSuffix(dir, "test")
}

// Layers checks that every package has a layer and imports only lower ones. Packages under internal/ may also import
// each other within a layer, because [Floors] orders them. Tests, internal/testing and conformance suites (exectest,
// storetest) may import anything, but production code must not import them.
func Layers(t *Tree) []Violation {
	var out []Violation
	for _, p := range t.Packages {
		if isTestSupport(p.Dir) || !p.hasSource() {
			continue
		}
		folder, layer, ok := layerOf(p.Dir)
		if !ok {
			out = append(out, Violation{p.Dir, "the package has no layer",
				"give it a layer in internal/testing/archtest/layers.go"})
			continue
		}
		for _, imported := range p.localImports() {
			if what, fix := checkImport(folder, layer, imported.dir); what != "" {
				out = append(out, Violation{t.at(imported.spec), what, fix})
			}
		}
	}
	return out
}

// checkImport returns the problem and a fix if a package in folder may not import dir.
func checkImport(folder string, layer int, dir string) (what, fix string) {
	if isTestSupport(dir) {
		return fmt.Sprintf("%s imports %s, which is for tests", folder, dir),
			"production code must not import test support: move the code into a package that has a layer"
	}
	other, otherLayer, ok := layerOf(dir)
	switch {
	case !ok, other == folder, otherLayer < layer:
		return "", "" // a missing layer is reported for the imported package itself
	case otherLayer == layer && isInternal(folder) && isInternal(other):
		return "", ""
	case otherLayer == layer:
		return fmt.Sprintf("%s imports %s, which is also in layer %d", folder, dir, layer),
			"import lower layers only: declare a small interface and let a higher layer supply it"
	default:
		return fmt.Sprintf("%s (layer %d) imports %s (layer %d)", folder, layer, dir, otherLayer),
			"import lower layers only: move the shared code down, or pass it in as a value"
	}
}
