package archtest

import (
	"go/ast"
	"go/types"
	"slices"
	"strings"
)

const claimsPackage = "internal/data/claims"

// claimCode lists the packages that define, encode or own claims.
var claimCode = []string{apiPackage, "internal/state", "store/collection", claimsPackage}

// claimFlags lists, by message, the fields from which the owner derives the state and the identity of a copy.
var claimFlags = map[string][]string{
	"VolumeClaim": {
		"State", "Check", "Doubt", "Seen", "Recovered", "Lost", "Copied", "Restored", "Discarded", "Generation", "DataId", "LastKnown",
	},
	"VolumeMark": {"LeftFor", "Released", "Generation", "SwarmId", "DataId", "LastKnown"},
}

// claimStorage lists the functions with which claims are written or deleted.
var claimStorage = []string{"collection.VolumeClaims", "state.VolumeClaimResource", "state.VolumeClaimID"}

// Claims checks that production code outside package claims neither reads the flags of a claim nor writes one.
func Claims(t *Tree) []Violation {
	checker, err := newTypeChecker(t)
	if err != nil {
		return []Violation{{".", "the standard library cannot be read: " + err.Error(), "put the go command in PATH"}}
	}
	var out []Violation
	for _, p := range t.Packages {
		if isTestSupport(p.Dir) || slices.Contains(claimCode, p.Dir) {
			continue
		}
		var info *types.Info // only for packages that use the name of a flag
		for _, f := range p.sourceFiles() {
			for _, e := range selectors(f) {
				name := selector(e)
				if slices.Contains(claimStorage, name) {
					out = append(out, Violation{t.at(e), name + " gives access to the stored claims",
						"read them with claims.List, and write them with an event of claims.Index"})
				}
				isFlag := strings.HasPrefix(name, "skep.VolumeClaim_")
				if field := strings.TrimPrefix(e.Sel.Name, "Get"); namesAFlag(field) {
					if info == nil {
						info = checker.infoOf(p)
					}
					isFlag = slices.Contains(claimFlags[messageName(info.TypeOf(e.X))], field)
				}
				if isFlag {
					out = append(out, Violation{t.at(e), types.ExprString(e) + " interprets a claim",
						"use claims.StateOf or claims.Index.CopyOf, and add a method to claims.State if needed"})
				}
			}
		}
	}
	return out
}

func namesAFlag(field string) bool {
	return slices.Contains(claimFlags["VolumeClaim"], field) || slices.Contains(claimFlags["VolumeMark"], field)
}

func selectors(f *File) []*ast.SelectorExpr {
	var all []*ast.SelectorExpr
	for n := range ast.Preorder(f.Syntax) {
		if e, ok := n.(*ast.SelectorExpr); ok {
			all = append(all, e)
		}
	}
	return all
}

// messageName returns the name of a message of package skep, given its type or a pointer to it, or "".
func messageName(t types.Type) string {
	if pointer, ok := t.(*types.Pointer); ok {
		t = pointer.Elem()
	}
	if named, ok := t.(*types.Named); ok && named.Obj().Pkg() != nil && named.Obj().Pkg().Path() == module+"/"+apiPackage {
		return named.Obj().Name()
	}
	return ""
}
