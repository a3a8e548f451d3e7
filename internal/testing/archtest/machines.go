package archtest

import (
	"go/ast"
	"path"
	"slices"
	"strings"
)

const pairPackage = "internal/state/pair"

// machineView lists the names in package pair that all code may use. The others expose the record.
var machineView = []string{
	"Machine", "MachineOf", "Machines", "Listed", "ID", "EngineID", "PublicID", "StoredIDs", "Role", "Ref",
	"TaskView", "AsSeenByItself", "ServesReadSocket", "WithSpec", "LabelPrefix",
	"ServesImages", "MayServeImages", "ImageFault", "LacksImage", "WhyNoImages", "EnginePlugin", "WantsEngine",
	"Lacks", "LacksOf", "LacksNow",
}

// pairingCode lists the directories and files that create, verify or dissolve pairs, or keep a part of their record.
var pairingCode = []string{
	"internal/machine/pairing/pairingnode", "internal/machine/pairing/pairingserver", "internal/docker/takeover",
	"internal/project/hostsettings", "internal/project/hostsettings/hostsettingsnode",
	"internal/engine/localengine/engine.go", "node/engine.go", "manager/dispatcher/engines.go", "manager/dispatcher/stopping.go",
}

// Machines checks that production code outside pairing sees machines only through pair's view.
func Machines(t *Tree) []Violation {
	fix := "use pair.Machine or another of " + strings.Join(machineView, ", ") + "; add a method to Machine if needed"
	var out []Violation
	for _, p := range t.Packages {
		if isTestSupport(p.Dir) || slices.Contains(pairingCode, p.Dir) {
			continue
		}
		for _, f := range p.sourceFiles() {
			pair := f.nameOf(module + "/" + pairPackage)
			if pair == "" || slices.Contains(pairingCode, path.Join(p.Dir, f.Name)) {
				continue
			}
			ast.Inspect(f.Syntax, func(n ast.Node) bool {
				if e, ok := n.(*ast.SelectorExpr); ok {
					if name, ok := strings.CutPrefix(selector(e), pair+"."); ok && !slices.Contains(machineView, name) {
						out = append(out, Violation{t.at(n), "pair." + name + " exposes the pairing record", fix})
					}
				}
				return true
			})
		}
	}
	return out
}
