package archtest

import (
	"maps"
	"path"
	"slices"
)

// namedPaths returns the folders and Go files that the rules name.
func namedPaths() []string {
	return slices.Concat(
		slices.Concat(floors...), bothRoles, claimCode, messageReaders, pairingCode, siteJudges, slices.Sorted(maps.Keys(bareServers)),
		[]string{apiPackage, pairPackage, remarkPackage, serverPackage, silencesLogrus, storePackage, swarmctlPackage},
	)
}

// missingPaths checks that each of paths is a Go file, or a folder with Go files in or below it. A rule that names
// a path from before a move would silently stop applying.
func missingPaths(t *Tree, paths []string) []Violation {
	var out []Violation
	for _, name := range paths {
		exists := slices.ContainsFunc(t.Packages, func(p *Package) bool {
			return isInFolder(p.Dir, name) || slices.ContainsFunc(p.Files, func(f *File) bool { return path.Join(p.Dir, f.Name) == name })
		})
		if !exists {
			out = append(out, Violation{name, "a rule names this path, which does not exist", "correct or remove it in internal/testing/archtest"})
		}
	}
	return out
}

// Paths checks that every folder and Go file that a rule names exists.
func Paths(t *Tree) []Violation {
	return missingPaths(t, namedPaths())
}
