package archtest

import (
	"go/types"
	"slices"
	"strings"
)

const remarkPackage = "internal/stack/remark"

// remarkFields lists, by message, the fields that hold remarks.
var remarkFields = map[string][]string{
	"StackChange": {"Remarks", "Warnings", "Neutral", "Standing"},
	"StackPlan":   {"Remarks", "Warnings", "Notes", "Caveats", "BackupNote"},
}

// Remarks checks that only package remark uses the fields with the remarks of a plan. A client of this release would not
// show a warning that is only in the list of strings.
func Remarks(t *Tree) []Violation {
	checker, err := newTypeChecker(t)
	if err != nil {
		return []Violation{{".", "the standard library cannot be read: " + err.Error(), "put the go command in PATH"}}
	}
	var out []Violation
	for _, p := range t.Packages {
		if isTestSupport(p.Dir) || p.Dir == apiPackage || p.Dir == remarkPackage || !mentionsRemarks(p) {
			continue
		}
		info := checker.infoOf(p)
		for _, f := range p.sourceFiles() {
			for _, e := range selectors(f) {
				if selectsField(info, e, remarkFields) {
					out = append(out, Violation{t.at(e), types.ExprString(e) + " bypasses the typed remarks", "use " + remarkPackage})
				}
			}
		}
	}
	return out
}

// mentionsRemarks saves checking the types of the packages that select no field with such a name.
func mentionsRemarks(p *Package) bool {
	for _, f := range p.sourceFiles() {
		for _, e := range selectors(f) {
			field := strings.TrimPrefix(e.Sel.Name, "Get")
			if slices.Contains(remarkFields["StackChange"], field) || slices.Contains(remarkFields["StackPlan"], field) {
				return true
			}
		}
	}
	return false
}
