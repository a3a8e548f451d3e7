package archtest

import (
	"fmt"
	"slices"
	"strings"
)

const (
	storePackage    = "store"
	swarmctlPackage = "cmd/swarmctl"
)

// bothRoles lists the packages that act as a manager and as a node.
var bothRoles = []string{"node", "cmd/swarmd", "internal/docker/takeover"}

// isNodeHalf reports whether dir is the node's half of a feature, such as internal/move/movenode.
func isNodeHalf(dir string) bool {
	return isInFolder(dir, "internal") && strings.HasSuffix(dir, "node")
}

// Roles checks that the node's half of a feature stays apart from the store, which a worker does not have, and that
// swarmctl does not link it.
func Roles(t *Tree) []Violation {
	return append(storeBesideNodeHalves(t), nodeHalvesInSwarmctl(t)...)
}

func storeBesideNodeHalves(t *Tree) []Violation {
	const fix = "only managers have the store: send the node a request, or move what both sides need into the feature's own package"
	var out []Violation
	for _, p := range t.Packages {
		if isTestSupport(p.Dir) || slices.Contains(bothRoles, p.Dir) {
			continue
		}
		imports := p.localImports()
		i := slices.IndexFunc(imports, func(imported localImport) bool { return isInFolder(imported.dir, storePackage) })
		if i < 0 {
			continue
		}
		if isNodeHalf(p.Dir) {
			out = append(out, Violation{t.at(imports[i].spec), p.Dir + " is a node's half, but imports the store", fix})
			continue
		}
		for _, imported := range imports {
			if isNodeHalf(imported.dir) {
				out = append(out, Violation{t.at(imported.spec), fmt.Sprintf("%s imports both the store and %s", p.Dir, imported.dir), fix})
			}
		}
	}
	return out
}

func nodeHalvesInSwarmctl(t *Tree) []Violation {
	var out []Violation
	linked := []string{swarmctlPackage}
	for i := 0; i < len(linked); i++ { // the list grows
		p := t.packageAt(linked[i])
		if p == nil {
			continue
		}
		for _, imported := range p.localImports() {
			if isNodeHalf(imported.dir) {
				out = append(out, Violation{t.at(imported.spec), fmt.Sprintf("swarmctl links %s through %s", imported.dir, p.Dir),
					"move what swarmctl needs into the feature's own package"})
			} else if !slices.Contains(linked, imported.dir) {
				linked = append(linked, imported.dir)
			}
		}
	}
	return out
}
