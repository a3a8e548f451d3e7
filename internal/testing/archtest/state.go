package archtest

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"strings"
)

// Inits rejects init functions in production code.
func Inits(t *Tree) []Violation {
	var out []Violation
	for _, p := range t.Packages {
		for _, f := range p.sourceFiles() {
			for _, decl := range f.Syntax.Decls {
				if fn, ok := decl.(*ast.FuncDecl); ok && fn.Recv == nil && fn.Name.Name == "init" {
					out = append(out, Violation{t.at(fn), "an init function",
						"imports must have no side effects: use a constructor or a variable initializer"})
				}
			}
		}
	}
	return out
}

// Variables rejects package variables in production code that have a mutable type or are modified
// anywhere in the module. It does not detect writes through a copied map, slice or pointer.
func Variables(t *Tree) []Violation {
	const fix = "no state in package variables: make it a field of the value that owns it, a parameter, or a constant"
	changed := mutations(t)
	var out []Violation
	for _, p := range t.Packages {
		for _, f := range p.sourceFiles() {
			for _, spec := range packageVars(f.Syntax) {
				for i, name := range spec.Names {
					if name.Name == "_" {
						continue // compile-time interface assertion
					}
					if kind := mutableKind(spec, i); kind != "" {
						out = append(out, Violation{t.at(name), fmt.Sprintf("package variable %s is %s", name.Name, kind), fix})
					}
					for _, where := range changed[variable{p.Dir, name.Name}] {
						out = append(out, Violation{where, fmt.Sprintf("changes the package variable %s", name.Name), fix})
					}
				}
			}
		}
	}
	return out
}

func packageVars(syntax *ast.File) []*ast.ValueSpec {
	var out []*ast.ValueSpec
	for _, decl := range syntax.Decls {
		if gen, ok := decl.(*ast.GenDecl); ok && gen.Tok == token.VAR {
			for _, spec := range gen.Specs {
				out = append(out, spec.(*ast.ValueSpec))
			}
		}
	}
	return out
}

// mutableKind describes why the i-th variable of spec is mutable, or returns "".
func mutableKind(spec *ast.ValueSpec, i int) string {
	if spec.Type != nil {
		if s := selector(spec.Type); stateful(s) {
			return "of type " + s
		}
		if _, ok := spec.Type.(*ast.ChanType); ok {
			return "a channel"
		}
	}
	if i >= len(spec.Values) {
		return ""
	}
	switch v := spec.Values[i].(type) {
	case *ast.CompositeLit:
		if s := selector(v.Type); stateful(s) {
			return "of type " + s
		}
	case *ast.UnaryExpr:
		if v.Op == token.AND {
			return "a shared pointer"
		}
	case *ast.CallExpr:
		switch s := selector(v.Fun); {
		case s == "make", s == "new":
			return "allocated with make or new"
		case stateful(s), strings.HasPrefix(s, "prometheus."), strings.HasPrefix(s, "promauto."):
			return "a default instance (" + s + ")"
		}
	}
	return ""
}

// stateful reports whether s is a name from sync or atomic, other than the lazy initializers.
func stateful(s string) bool {
	switch s {
	case "sync.OnceFunc", "sync.OnceValue", "sync.OnceValues":
		return false
	}
	return strings.HasPrefix(s, "sync.") || strings.HasPrefix(s, "atomic.")
}

// selector formats e as "name" or "pkg.Name", ignoring type arguments. It returns "" for other
// expressions.
func selector(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.SelectorExpr:
		if x, ok := e.X.(*ast.Ident); ok {
			return x.Name + "." + e.Sel.Name
		}
	case *ast.IndexExpr:
		return selector(e.X)
	case *ast.StarExpr:
		return selector(e.X)
	}
	return ""
}

// variable names a package variable.
type variable struct{ dir, name string }

// mutations finds the positions, including in tests, that assign to a package variable or part of it,
// delete from it, or take its address.
func mutations(t *Tree) map[variable][]string {
	out := map[variable][]string{}
	for _, p := range t.Packages {
		uses := resolve(t, p)
		note := func(n ast.Node, target ast.Expr) {
			if v, ok := packageVariable(uses, p.Dir, target); ok {
				out[v] = append(out[v], t.at(n))
			}
		}
		for _, f := range p.Files {
			if f.Generated {
				continue
			}
			ast.Inspect(f.Syntax, func(n ast.Node) bool {
				switch n := n.(type) {
				case *ast.AssignStmt:
					for _, lhs := range n.Lhs {
						note(n, lhs)
					}
				case *ast.IncDecStmt:
					note(n, n.X)
				case *ast.UnaryExpr:
					if n.Op == token.AND {
						note(n, n.X)
					}
				case *ast.CallExpr:
					if s := selector(n.Fun); (s == "delete" || s == "clear" || s == "copy") && len(n.Args) > 0 {
						note(n, n.Args[0])
					}
				}
				return true
			})
		}
	}
	return out
}

// resolve maps p's identifiers to their objects. Imported packages are treated as empty and type
// errors are ignored.
func resolve(t *Tree, p *Package) map[*ast.Ident]types.Object {
	info := &types.Info{Uses: map[*ast.Ident]types.Object{}}
	byName := map[string][]*ast.File{} // p and p_test
	for _, f := range p.Files {
		byName[f.Syntax.Name.Name] = append(byName[f.Syntax.Name.Name], f.Syntax)
	}
	for name, files := range byName {
		config := types.Config{
			Importer:                 nullImporter{},
			Error:                    func(error) {},
			DisableUnusedImportCheck: true,
		}
		dir := p.Dir
		if strings.HasSuffix(name, "_test") {
			dir += "_test"
		}
		_, _ = config.Check(dir, t.Fset, files, info) // unresolved imports cause errors
	}
	return info.Uses
}

// nullImporter fails every import.
type nullImporter struct{}

func (nullImporter) Import(path string) (*types.Package, error) {
	return nil, fmt.Errorf("no %s", path)
}

// packageVariable returns the package variable at the root of e.
func packageVariable(uses map[*ast.Ident]types.Object, dir string, e ast.Expr) (variable, bool) {
	for {
		switch x := e.(type) {
		case *ast.Ident:
			v, ok := uses[x].(*types.Var)
			if !ok || v.Pkg() == nil || v.Parent() != v.Pkg().Scope() || v.Pkg().Path() != dir {
				return variable{}, false
			}
			return variable{dir, x.Name}, true
		case *ast.SelectorExpr:
			if id, ok := x.X.(*ast.Ident); ok {
				if pkg, ok := uses[id].(*types.PkgName); ok {
					other, ok := local(pkg.Imported().Path())
					return variable{other, x.Sel.Name}, ok
				}
			}
			e = x.X
		case *ast.IndexExpr:
			e = x.X
		case *ast.ParenExpr:
			e = x.X
		case *ast.StarExpr:
			e = x.X
		default:
			return variable{}, false
		}
	}
}
