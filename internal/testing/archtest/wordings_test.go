package archtest

import (
	"go/ast"
	"os"
	"strings"
	"testing"
)

// A deploy stores a hash of each warning that swarmctl shows only once. wordings.txt lists the fixed words of those
// warnings, one quoted phrase on each line. Each must stay in the source: in its message, or as the first words of a rewording.
func TestRememberedWarningsKeepTheirFirstWords(t *testing.T) {
	t.Parallel()
	tree, err := Load(os.DirFS("../../.."))
	if err != nil {
		t.Fatal(err)
	}
	var literals strings.Builder
	for _, p := range tree.Packages {
		for _, f := range p.sourceFiles() {
			for n := range ast.Preorder(f.Syntax) {
				literals.WriteString(stringValue(n))
			}
		}
	}
	phrases, err := os.ReadFile("wordings.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(phrases)) {
		quoted := strings.TrimSpace(line)
		if !strings.Contains(literals.String(), quoted[1:len(quoted)-1]) {
			t.Errorf("%s has changed, so users would see the warning again\n\tadd it to rewordings in package remark, "+
				"or remove it from wordings.txt if the warning is gone", quoted)
		}
	}
}
