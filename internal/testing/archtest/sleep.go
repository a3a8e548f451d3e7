package archtest

import "go/ast"

// Sleeps checks that tests call time.Sleep only inside the function passed to synctest.Test, where
// time is fake.
func Sleeps(t *Tree) []Violation {
	var out []Violation
	for _, p := range t.Packages {
		for _, f := range p.Files {
			if !f.Test {
				continue
			}
			clock, bubble := f.nameOf("time"), f.nameOf("testing/synctest")
			ast.Inspect(f.Syntax, func(n ast.Node) bool {
				if calls(n, bubble, "Test") {
					return false
				}
				if calls(n, clock, "Sleep") {
					out = append(out, Violation{t.at(n), "test sleeps in real time",
						"wait for the event itself, or sleep inside the function passed to synctest.Test"})
				}
				return true
			})
		}
	}
	return out
}
