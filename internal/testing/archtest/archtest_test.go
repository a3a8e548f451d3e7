package archtest

import (
	"os"
	"testing"
)

// rules apply to the whole repository.
var rules = []struct {
	name  string
	check func(*Tree) []Violation
}{
	{"folders import lower floors only", Floors},
	{"a node's half stays apart from the store and from swarmctl", Roles},
	{"the paths that the rules name exist", Paths},
	{"every package has a doc.go", Docs},
	{"every folder under internal has a doc.go", FolderDocs},
	{"no package has a generic name", Names},
	{"only rpc creates a gRPC server", Servers},
	{"only pairing code reads the pairing record", Machines},
	{"only package claims interprets and writes claims", Claims},
	{"one function interprets the status of a site", SiteStatuses},
	{"only package remark uses the remarks of a plan", Remarks},
	{"no code matches the words of a message", Messages},
	{"no error goes through cmp.Or", ErrorChains},
	{"no forbidden module is imported", Imports},
	{"there are no init functions", Inits},
	{"package variables hold no state", Variables},
	{"no test sleeps in real time", Sleeps},
	{"every fault has existing tests", Faults},
}

func TestRepository(t *testing.T) {
	t.Parallel()
	tree, err := Load(os.DirFS("../../.."))
	if err != nil {
		t.Fatal(err)
	}
	if len(tree.Packages) < 5 {
		t.Fatalf("found only %d packages: wrong root directory?", len(tree.Packages))
	}
	for _, rule := range rules {
		t.Run(rule.name, func(t *testing.T) {
			t.Parallel()
			for _, b := range rule.check(tree) {
				t.Error(b)
			}
		})
	}
}
