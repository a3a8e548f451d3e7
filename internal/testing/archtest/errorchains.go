package archtest

import (
	"go/ast"
	"go/types"
	"slices"
)

// ErrorChains checks that no error is passed to cmp.Or. Such a call reads as "stop at the first error", but Go
// evaluates every argument, so the later steps run after a failure.
func ErrorChains(t *Tree) []Violation {
	checker, err := newTypeChecker(t)
	if err != nil {
		return []Violation{{".", "the standard library cannot be read: " + err.Error(), "put the go command in PATH"}}
	}
	if err := checker.findDependencies(); err != nil {
		return []Violation{{".", "the dependencies cannot be listed: " + err.Error(), "run 'go mod download'"}}
	}
	var out []Violation
	for _, p := range slices.Concat(t.Packages, t.Nested) {
		found := callsOfOr(p)
		if len(found) == 0 {
			continue
		}
		info := checker.infoWithTests(p)
		for _, call := range found {
			if isError(info.TypeOf(call)) {
				out = append(out, Violation{t.at(call), "an error goes through cmp.Or, which evaluates every argument",
					"check each step before the next; use errors.Join if a step must also run after a failure"})
			}
		}
	}
	return out
}

func callsOfOr(p *Package) (found []*ast.CallExpr) {
	for _, f := range p.Files {
		cmpName := f.nameOf("cmp")
		for n := range ast.Preorder(f.Syntax) {
			if calls(n, cmpName, "Or") {
				found = append(found, n.(*ast.CallExpr))
			}
		}
	}
	return found
}

// isError reports false for a type that is unknown.
func isError(t types.Type) bool {
	if t == nil || t.Underlying() == types.Typ[types.Invalid] {
		return false
	}
	return types.Implements(t, types.Universe.Lookup("error").Type().Underlying().(*types.Interface))
}
