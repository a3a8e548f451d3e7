package archtest

import (
	"fmt"
	"go/ast"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const (
	faultPage = "docs/faults.md"
	lastFault = 50
)

// Faults checks that every test listed in docs/faults.md exists, and that every fault mentioned in a
// test's comment has a row.
func Faults(t *Tree) []Violation {
	rows, out := t.faultRows()
	tests := t.tests()
	for _, row := range rows {
		for _, test := range row.tests {
			if !tests[test] {
				out = append(out, Violation{row.where, fmt.Sprintf("fault %d names %s, which does not exist", row.fault, test),
					"update the row with the test's current package and name"})
			}
		}
		if len(row.tests) == 0 {
			out = append(out, Violation{row.where, fmt.Sprintf("fault %d names no test", row.fault),
				"list tests as `package` `TestName`, or remove the row"})
		}
	}
	for _, p := range t.allPackages() {
		for _, f := range p.Files {
			for _, fn := range f.tests() {
				for _, fault := range faultsIn(fn.Doc.Text()) {
					if !slices.ContainsFunc(rows, func(r faultRow) bool { return r.fault == fault }) {
						out = append(out, Violation{t.at(fn), fmt.Sprintf("%s is about fault %d, which %s does not have", fn.Name.Name, fault, faultPage),
							"add a row with the fault, the expected behavior and this test"})
					}
				}
			}
		}
	}
	return out
}

// faultRow is a row of the fault table.
type faultRow struct {
	where string
	fault int
	tests []string // "package.Test"
}

// faultRows parses the table rows that start with a number.
func (t *Tree) faultRows() (rows []faultRow, out []Violation) {
	quoted := regexp.MustCompile("`([^`]+)`")
	for i, line := range strings.Split(t.Pages[faultPage], "\n") {
		cells := strings.Split(strings.Trim(line, "| "), "|")
		fault, err := strconv.Atoi(strings.TrimSpace(cells[0]))
		if err != nil {
			continue
		}
		row := faultRow{where: fmt.Sprintf("%s:%d", faultPage, i+1), fault: fault}
		if fault < 1 || fault > lastFault || slices.ContainsFunc(rows, func(r faultRow) bool { return r.fault == fault }) || len(cells) != 4 {
			out = append(out, Violation{row.where, fmt.Sprintf("invalid row for fault %d (%d cells)", fault, len(cells)),
				fmt.Sprintf("use one row per fault from 1 to %d, with four cells: number, fault, behavior, tests", lastFault)})
			continue
		}
		dir := ""
		for _, q := range quoted.FindAllStringSubmatch(cells[3], -1) {
			if isTest(q[1]) {
				row.tests = append(row.tests, dir+"."+q[1])
			} else {
				dir = q[1]
			}
		}
		rows = append(rows, row)
	}
	return rows, out
}

// allPackages returns the packages of all modules.
func (t *Tree) allPackages() []*Package {
	return append(slices.Clone(t.Packages), t.Nested...)
}

// tests returns the set of all tests, as "package.Test".
func (t *Tree) tests() map[string]bool {
	out := map[string]bool{}
	for _, p := range t.allPackages() {
		for _, f := range p.Files {
			for _, fn := range f.tests() {
				out[p.Dir+"."+fn.Name.Name] = true
			}
		}
	}
	return out
}

// tests returns the file's test and fuzz functions.
func (f *File) tests() []*ast.FuncDecl {
	var out []*ast.FuncDecl
	for _, d := range f.Syntax.Decls {
		if fn, ok := d.(*ast.FuncDecl); ok && f.Test && fn.Recv == nil && isTest(fn.Name.Name) {
			out = append(out, fn)
		}
	}
	return out
}

func isTest(name string) bool {
	base := path.Base(name)
	return base == name && (strings.HasPrefix(name, "Test") || strings.HasPrefix(name, "Fuzz"))
}

// faultsIn extracts fault numbers from text such as "Fault 7" or "faults 1, 14 and 20".
func faultsIn(comment string) []int {
	var out []int
	list := regexp.MustCompile(`\b[Ff]aults?\s+(\d+(?:(?:,\s*|\s+and\s+|,\s+and\s+)\d+)*)`)
	for _, found := range list.FindAllStringSubmatch(comment, -1) {
		for _, number := range regexp.MustCompile(`\d+`).FindAllString(found[1], -1) {
			if n, err := strconv.Atoi(number); err == nil {
				out = append(out, n)
			}
		}
	}
	return out
}
