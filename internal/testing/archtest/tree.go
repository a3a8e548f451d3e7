package archtest

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
)

// module is the import path of the tree's root.
const module = "skep"

// apiPackage has the messages that Skep adds.
const apiPackage = "api/skep"

// Tree holds the parsed Go files of the main module and the docs checked against them.
type Tree struct {
	Fset     *token.FileSet
	Packages []*Package // sorted by Dir
	// Nested holds the packages of nested modules, with only their test files.
	Nested []*Package
	// Pages maps paths under docs/ to their contents.
	Pages map[string]string
}

// Package is a directory that holds Go files.
type Package struct {
	Dir   string // relative to the root, with slashes; "." is the root
	Files []*File
}

// File is one parsed Go file.
type File struct {
	Name      string // base name
	Syntax    *ast.File
	Test      bool // its name ends in _test.go
	Generated bool // it has a "Code generated" header
}

// Violation describes a broken rule.
type Violation struct {
	Where string // "dir/file.go:12", or a directory
	What  string // the problem
	Fix   string // how to fix it
}

func (b Violation) String() string { return b.Where + ": " + b.What + "\n\t" + b.Fix }

// Load parses every Go file in fsys, ignoring build constraints. It skips hidden directories and
// testdata. In nested modules it parses only tests.
func Load(fsys fs.FS) (*Tree, error) {
	t := &Tree{Fset: token.NewFileSet(), Pages: map[string]string{}}
	for _, name := range []string{faultPage, faultTestPage} {
		if page, err := fs.ReadFile(fsys, name); err == nil {
			t.Pages[name] = string(page)
		}
	}
	byDir := map[string]*Package{}
	other := "" // the enclosing nested module, if any
	err := fs.WalkDir(fsys, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if !strings.HasPrefix(name, other+"/") {
			other = ""
		}
		switch {
		case d.IsDir() && hidden(name):
			return fs.SkipDir
		case d.IsDir():
			if _, err := fs.Stat(fsys, path.Join(name, "go.mod")); err == nil && name != "." {
				other = name
			}
			return nil
		case path.Ext(name) != ".go", other != "" && !isTestFile(name):
			return nil
		}
		f, err := t.parse(fsys, name)
		if err != nil {
			return err
		}
		dir := path.Dir(name)
		if byDir[dir] == nil {
			byDir[dir] = &Package{Dir: dir}
			if other == "" {
				t.Packages = append(t.Packages, byDir[dir])
			} else {
				t.Nested = append(t.Nested, byDir[dir])
			}
		}
		byDir[dir].Files = append(byDir[dir].Files, f)
		return nil
	})
	for _, packages := range [][]*Package{t.Packages, t.Nested} {
		slices.SortFunc(packages, func(a, b *Package) int { return cmp.Compare(a.Dir, b.Dir) })
	}
	return t, err
}

// hidden reports whether the go tool ignores dir.
func hidden(dir string) bool {
	base := path.Base(dir)
	return dir != "." && (base == "testdata" || base[0] == '.' || base[0] == '_')
}

func isTestFile(name string) bool { return strings.HasSuffix(name, "_test.go") }

func (t *Tree) parse(fsys fs.FS, name string) (*File, error) {
	src, err := fs.ReadFile(fsys, name)
	if err != nil {
		return nil, err
	}
	syntax, err := parser.ParseFile(t.Fset, name, src, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		return nil, fmt.Errorf("parse %s: %w", name, err)
	}
	return &File{
		Name:      path.Base(name),
		Syntax:    syntax,
		Test:      isTestFile(name),
		Generated: ast.IsGenerated(syntax),
	}, nil
}

// at returns n's position as "file:line".
func (t *Tree) at(n ast.Node) string {
	p := t.Fset.Position(n.Pos())
	return fmt.Sprintf("%s:%d", p.Filename, p.Line)
}

// packageAt returns the package in dir, or nil.
func (t *Tree) packageAt(dir string) *Package {
	i := slices.IndexFunc(t.Packages, func(p *Package) bool { return p.Dir == dir })
	if i < 0 {
		return nil
	}
	return t.Packages[i]
}

// isInFolder reports whether dir is folder, or below it.
func isInFolder(dir, folder string) bool {
	return dir == folder || strings.HasPrefix(dir, folder+"/")
}

// sourceFiles returns p's files, excluding tests and generated code.
func (p *Package) sourceFiles() []*File {
	return slices.DeleteFunc(slices.Clone(p.Files), func(f *File) bool { return f.Test || f.Generated })
}

// hasSource reports whether p has non-test files.
func (p *Package) hasSource() bool {
	return slices.ContainsFunc(p.Files, func(f *File) bool { return !f.Test })
}

// localImport is an import of a package of this module.
type localImport struct {
	spec *ast.ImportSpec
	dir  string
}

// localImports returns what p's files import from this module, excluding tests.
func (p *Package) localImports() []localImport {
	var out []localImport
	for _, f := range p.Files {
		if f.Test {
			continue
		}
		for _, spec := range f.Syntax.Imports {
			if dir, ok := local(importPath(spec)); ok {
				out = append(out, localImport{spec, dir})
			}
		}
	}
	return out
}

func importPath(spec *ast.ImportSpec) string {
	p, _ := strconv.Unquote(spec.Path.Value) // the parser has checked it
	return p
}

// local returns the directory of an import of this module.
func local(importPath string) (dir string, ok bool) {
	if importPath == module {
		return ".", true
	}
	return strings.CutPrefix(importPath, module+"/")
}

// nameOf returns the name under which f imports the package at importPath, or
// "" when it does not.
func (f *File) nameOf(importPathWanted string) string {
	for _, spec := range f.Syntax.Imports {
		if importPath(spec) != importPathWanted {
			continue
		}
		if spec.Name != nil {
			return spec.Name.Name
		}
		return path.Base(importPathWanted)
	}
	return ""
}

// calls reports whether n is a call to pkg.name.
func calls(n ast.Node, pkg, name string) bool {
	call, ok := n.(*ast.CallExpr)
	if !ok || pkg == "" {
		return false
	}
	sel, ok := call.Fun.(*ast.SelectorExpr)
	if !ok || sel.Sel.Name != name {
		return false
	}
	x, ok := sel.X.(*ast.Ident)
	return ok && x.Name == pkg
}
