package archtest

import (
	"fmt"
	"path"
	"strings"
)

// layers assigns each directory a layer. A package may import only lower layers. An unlisted directory
// belongs to its nearest listed ancestor.
var layers = map[string]int{
	"api":            0,
	"internal/sites": 0,

	"api/skep":                1,
	"internal/state/jobpb":    1,
	"internal/state/trie":     1,
	"internal/text/cron":      1,
	"internal/health/flap":    1,
	"internal/text/cleantext": 1,
	"internal/sys/backoff":    1,
	"examples/https":          1,
	"internal/sys/hostsetup":  1,
	"internal/sys/oomscore":   1,
	"internal/text/escape":    1,
	"internal/text/flagname":  1,
	"internal/text/timespan":  1,
	"internal/sys/version":    1,

	"internal/observe/loghandler":    1,
	"internal/jobs/oneoff/inputshim": 1,

	"internal/volumes/mirror": 2,

	"api/networkdb":  2,
	"internal/state": 2,
	"processors":     2,
	"vfs":            2,

	"internal/observe/problem":   2,
	"internal/health/hostmemory": 2,

	"internal/backup/recoveryfile": 3,
	"internal/backup/restic":       3,
	"internal/backup/backupkey":    3,
	"internal/state/snappb":        3,
	"internal/docker/loopback":     3,
	"internal/text/userfile":       3,
	"model":                        3,

	"internal/state/swarmname":      4,
	"internal/sites/verdict":        4,
	"internal/state/gossipwire":     4,
	"internal/docker/enginesafe":    4,
	"internal/workload/pin":         4,
	"internal/workload/fit":         4,
	"internal/access/remote":        4,
	"internal/workload/stopdelay":   4,
	"internal/tunnel":               4,
	"internal/workload/taskhistory": 4,
	"store":                         4,
	"internal/observe/describe":     4,
	"internal/observe/logstream":    4,
	"internal/sys/unixsocket":       4,
	"template":                      4,
	"internal/docker/registry":      4,
	"internal/docker/engineclient":  4,
	"internal/docker/convert":       4,
	"internal/workload/support":     4,

	"internal/access":              5,
	"internal/docker/taskfiles":    5,
	"internal/state/collection":    5,
	"internal/volumes/imagevolume": 5,

	"agent/exec":                 6,
	"ca":                         6,
	"internal/jobs/completion":   6,
	"internal/workload/converge": 5,
	"internal/workload/ownnames": 5,
	"internal/stack/deploy":      7,
	"internal/stack/limit":       4,
	"internal/volumes/copies":    6,
	"internal/state/revision":    6,
	"internal/access/uitoken":    6,
	"internal/docker/ingress":    6,
	"internal/docker/firewall":   6,
	"internal/docker/logins":     6,
	"internal/jobs/schedule":     6,
	"internal/observe/netfault":  6,
	"internal/health/netprobe":   6,
	"internal/health/notify":     6,
	"internal/sites/site":        6,
	"internal/sites/siteprobe":   6,
	"internal/volumes/claims":    6,
	"internal/workload/preview":  6,
	"internal/feature":           6,
	"loop":                       6,
	"plugin":                     6,

	"internal/volumes/mounts":    7,
	"agent/csi":                  7,
	"agent/exec/docker":          7,
	"agent/exec/fake":            7,
	"agent/exec/process":         7,
	"client":                     7,
	"control/allocator":          7,
	"control/csi":                7,
	"control/dispatch":           7,
	"control/issuer":             7,
	"control/orchestrator":       7,
	"control/reaper":             7,
	"control/rotator":            7,
	"control/scheduler":          7,
	"internal/access/volumes":    7,
	"internal/access/users":      7,
	"internal/health/netcheck":   7,
	"internal/docker/enginedisk": 7,
	"internal/machine/hostnet":   7,
	"internal/backup/coverage":   7,
	"internal/volumes/inventory": 7,
	"internal/volumes/operation": 7,
	"internal/volumes/unnamed":   7,
	"internal/health/silence":    7,
	"internal/sites/sitecheck":   8,
	"gossip":                     7,
	"raft":                       7,
	"internal/observe/redact":    7,
	"rpc":                        7,

	"internal/sites/readiness": 7,

	"internal/docker/reservednames": 7,

	"internal/docker/hostsettings": 7,
	"internal/docker/endedtasks":   7,
	"internal/workload/startcheck": 7,
	"internal/sites/routing":       7,

	"internal/docker/declared":    3,
	"internal/docker/oci":         4,
	"internal/machine/loopback":   4,
	"internal/images/layers":      5,
	"internal/images/imageserver": 7,
	"internal/images/outdated":    7,

	"internal/health": 8,

	"internal/health/statemetrics": 9,
	"rpc/insight":                  9,

	"agent":                      8,
	"internal/userport/audit":    8,
	"internal/userport":          8,
	"internal/userport/guard":    8,
	"internal/backup":            8,
	"internal/docker/dockerapi":  8,
	"internal/docker/pairserver": 8,
	"internal/docker/hostserver": 8,
	"internal/jobs/runner":       8,
	"internal/jobs/oneoff":       8,
	"internal/tunnel/relay":      8,
	"internal/machine/responder": 8,
	"internal/stack/simulate":    8,
	"internal/backup/runs":       8,
	"internal/machine/exchange":  8,
	"internal/machine/worker":    8,
	"internal/backup/restore":    8,
	"internal/move":              8,
	"rpc/caserver":               8,
	"rpc/controlapi":             8,
	"rpc/dispatcher":             8,
	"rpc/logbroker":              8,
	"rpc/raftserver":             8,
	"rpc/recovery":               8,
	"rpc/resourceapi":            8,
	"rpc/watchapi":               8,
	"internal/dashboard":         9,

	"internal/stack/compose":       8,
	"internal/stack/imagechoice":   9,
	"internal/stack/object":        8,
	"internal/stack/specdiff":      8,
	"internal/stack/ship":          9,
	"internal/machine/localengine": 9,
	"internal/stack/apply":         9,
	"internal/stack/dryrun":        9,
	"internal/stack/history":       9,
	"internal/stack/inspect":       9,
	"internal/takeover":            10,
	"internal/machine/enginestop":  10,
	"internal/stack/backupchoice":  10,
	"internal/stack/plan":          10,
	"internal/stack/leader":        11,
	"internal/stack":               12,

	"cli":            13,
	"manager":        13,
	"node":           14,
	"cmd/swarmbench": 15,
	"cmd/swarmctl":   15,
	"cmd/swarmd":     15,
	"examples":       15,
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

// Layers checks that every package has a layer and imports only lower ones. Tests, internal/testing
// and conformance suites (exectest, storetest) may import anything, but production code must not
// import them.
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
		for _, f := range p.Files {
			if f.Test {
				continue
			}
			for _, spec := range f.Syntax.Imports {
				dir, ok := local(importPath(spec))
				if !ok {
					continue
				}
				if what, fix := checkImport(folder, layer, dir); what != "" {
					out = append(out, Violation{t.at(spec), what, fix})
				}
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
	case otherLayer == layer:
		return fmt.Sprintf("%s imports %s, which is also in layer %d", folder, dir, layer),
			"import lower layers only: declare a small interface and let a higher layer supply it"
	default:
		return fmt.Sprintf("%s (layer %d) imports %s (layer %d)", folder, layer, dir, otherLayer),
			"import lower layers only: move the shared code down, or pass it in as a value"
	}
}
