package archtest

import (
	"go/ast"
	"go/token"
	"path"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// messageReaders lists the files and packages that may match the words of a message. So may a file named uncodedFile.
var messageReaders = []string{
	// The reader of a text in one of Docker's messages, beside its writer.
	"internal/state",
	"internal/data/claims/folders.go",
	// The words of gRPC, restic, the Go library and the kernel.
	"cli/command/connect_release.go",
	"cli/command/exit.go",
	"internal/backup/backupserver/configure.go",
	"internal/images/shipped/shippednode/trust.go",
	"internal/move/movenode/move.go",
	// The words of a Docker Engine.
	"cli/stackcmd/proxy.go",
	"cli/servicecmd/missing_program.go",
	"cli/servicecmd/service_run_network.go",
	"internal/project/keptfiles/sources.go",
	"internal/health/explain/missingpath.go",
	"internal/health/healthreport/image_pulls.go",
	"internal/project/hostsettings/hostsettingsnode/gpu.go",
	"internal/network/overlays/stranded.go",
	"internal/images/shipped/shippedclient/tags.go",
	"manager/dispatcher/kills.go",
	"manager/scheduler/hostport.go",
}

// uncodedFile is where a package reads the records and reports of earlier releases, which have no codes.
const uncodedFile = "uncoded.go"

var (
	// messageNames are the fields and methods that return a message, without the prefix Get.
	messageNames = []string{"Error", "Err", "Message", "Cause", "Reason", "Problem", "Why"}
	// searches are the functions of package strings that look for their second argument in the first.
	searches = []string{"Contains", "HasPrefix", "HasSuffix", "Cut", "CutPrefix", "CutSuffix", "Index", "LastIndex"}
	// matches are the methods of a regular expression that look for it in their argument.
	matches = []string{"MatchString", "FindString", "FindStringSubmatch"}
)

// Messages checks that code does not look for fixed words in an error or another message. Rewording that message would
// change a decision. The check reads only syntax, so it does not follow a message through a variable.
func Messages(t *Tree) []Violation {
	phrases := phraseConstants(t)
	var out []Violation
	for _, p := range t.Packages {
		if isTestSupport(p.Dir) || slices.Contains(messageReaders, p.Dir) {
			continue
		}
		for _, f := range p.sourceFiles() {
			if f.Name == uncodedFile || slices.Contains(messageReaders, path.Join(p.Dir, f.Name)) {
				continue
			}
			for n := range ast.Preorder(f.Syntax) {
				if phrases.matchesMessage(f, n) {
					out = append(out, Violation{t.at(n), "this matches the words of a message",
						"use a code or a typed error; only for Docker's messages and other programs' words, add the file to messageReaders"})
				}
			}
		}
	}
	return out
}

// phraseSet holds the names of the constants that have several words.
type phraseSet map[string]bool

func phraseConstants(t *Tree) phraseSet {
	phrases := phraseSet{}
	for _, p := range t.Packages {
		for _, f := range p.sourceFiles() {
			for n := range ast.Preorder(f.Syntax) {
				if declaration, ok := n.(*ast.GenDecl); ok && declaration.Tok == token.CONST {
					phrases.add(declaration, f)
				}
			}
		}
	}
	return phrases
}

// add ignores the constants in functions, whose names are also those of many variables.
func (s phraseSet) add(declaration *ast.GenDecl, f *File) {
	if !slices.Contains(f.Syntax.Decls, ast.Decl(declaration)) {
		return
	}
	for _, spec := range declaration.Specs {
		constant := spec.(*ast.ValueSpec)
		for i, value := range constant.Values {
			if strings.Contains(stringValue(value), " ") {
				s[constant.Names[i].Name] = true
			}
		}
	}
}

func (s phraseSet) matchesMessage(f *File, n ast.Node) bool {
	switch n := n.(type) {
	case *ast.BinaryExpr:
		compares := n.Op == token.EQL || n.Op == token.NEQ
		return compares && isMessage(n.X) && s.isFixed(n.Y)
	case *ast.CallExpr:
		method, ok := n.Fun.(*ast.SelectorExpr)
		if !ok || len(n.Args) == 0 || !isMessage(n.Args[0]) {
			return false
		}
		if slices.Contains(searches, method.Sel.Name) && calls(n, f.nameOf("strings"), method.Sel.Name) {
			_, isComputed := n.Args[1].(*ast.CallExpr)
			return isComputed || s.isFixed(n.Args[1])
		}
		return slices.Contains(matches, method.Sel.Name)
	}
	return false
}

// isMessage reports whether e is a message, such as err.Error() or strings.ToLower(status.Message).
func isMessage(e ast.Expr) bool {
	if call, ok := e.(*ast.CallExpr); ok {
		if calls(call, "strings", "ToLower") {
			return isMessage(call.Args[0])
		}
		e = call.Fun
	}
	selector, ok := e.(*ast.SelectorExpr)
	return ok && slices.Contains(messageNames, strings.TrimPrefix(selector.Sel.Name, "Get"))
}

// isFixed reports whether e has words that the source spells out. A separator, such as a newline, has none.
func (s phraseSet) isFixed(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.Ident:
		return s[e.Name]
	case *ast.SelectorExpr:
		return s[e.Sel.Name] && !isMessage(e)
	case *ast.BinaryExpr:
		return s.isFixed(e.X) || s.isFixed(e.Y)
	}
	return strings.ContainsFunc(stringValue(e), unicode.IsLetter)
}

// stringValue returns the value of a string literal, and "" for any other node.
func stringValue(n ast.Node) string {
	literal, ok := n.(*ast.BasicLit)
	if !ok || literal.Kind != token.STRING {
		return ""
	}
	value, _ := strconv.Unquote(literal.Value) // the parser has checked it
	return value
}
