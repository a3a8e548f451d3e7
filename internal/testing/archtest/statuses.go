package archtest

import (
	"go/ast"
	"go/types"
	"slices"
	"strings"
)

const verdictPackage = "internal/sites/verdict"

// siteJudges lists the folders in which only classOf may name an HTTP status.
var siteJudges = []string{verdictPackage, "internal/sites/readiness", "internal/sites/site", "internal/sites/sitecheck", "internal/sites/sitehold"}

// siteStatusFields lists, by message, the fields with the HTTP status of a site.
var siteStatusFields = map[string][]string{"SiteAnswer": {"Status"}, "SiteBaseline": {"TaskStatus", "ProxyStatus"}}

// SiteStatuses checks that only package verdict reads the HTTP status of a site, and that only its classOf names one.
func SiteStatuses(t *Tree) []Violation {
	checker, err := newTypeChecker(t)
	if err != nil {
		return []Violation{{".", "the standard library cannot be read: " + err.Error(), "put the go command in PATH"}}
	}
	var out []Violation
	for _, p := range t.Packages {
		if isTestSupport(p.Dir) || p.Dir == apiPackage {
			continue
		}
		for _, f := range p.sourceFiles() {
			for _, e := range selectors(f) {
				namesStatus := strings.HasPrefix(selector(e), "http.Status") && e.Sel.Name != "StatusText"
				if namesStatus && judgesSites(p) && !isWithin(f, e, "classOf") {
					out = append(out, statusViolation(t, e))
				}
			}
		}
		if p.Dir != verdictPackage && mentionsSites(p) {
			out = append(out, statusReads(t, p, checker.infoOf(p))...)
		}
	}
	return out
}

func judgesSites(p *Package) bool {
	return slices.ContainsFunc(siteJudges, func(folder string) bool { return isInFolder(p.Dir, folder) })
}

// mentionsSites saves checking the types of the packages that cannot have an answer.
func mentionsSites(p *Package) bool {
	return slices.ContainsFunc(p.sourceFiles(), func(f *File) bool {
		return slices.ContainsFunc(selectors(f), func(e *ast.SelectorExpr) bool { return strings.Contains(e.Sel.Name, "Site") })
	})
}

func statusReads(t *Tree, p *Package, info *types.Info) (out []Violation) {
	for _, f := range p.sourceFiles() {
		for _, e := range selectors(f) {
			if selectsField(info, e, siteStatusFields) {
				out = append(out, statusViolation(t, e))
			}
		}
	}
	return out
}

func isWithin(f *File, e ast.Node, function string) bool {
	return slices.ContainsFunc(f.Syntax.Decls, func(d ast.Decl) bool {
		declared, ok := d.(*ast.FuncDecl)
		return ok && declared.Name.Name == function && d.Pos() <= e.Pos() && e.End() <= d.End()
	})
}

func statusViolation(t *Tree, e *ast.SelectorExpr) Violation {
	return Violation{t.at(e), types.ExprString(e) + " interprets the status of a site", "use verdict.Judge, and add a row to its table if needed"}
}
