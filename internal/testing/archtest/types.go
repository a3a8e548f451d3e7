package archtest

import (
	"errors"
	"go/ast"
	"go/types"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// generics lists the standard packages through which values of this module's types usually pass.
var generics = []string{"cmp", "iter", "maps", "slices"}

// typeChecker finds the types of expressions without building anything. It reads only this module and [generics], so
// an expression that depends on another import has no type, unless [typeChecker.findDependencies] is called.
type typeChecker struct {
	tree *Tree
	// sources and imported hold packages by import path.
	sources  map[string]*Package
	imported map[string]*types.Package
	// dependencies holds the files of other modules' packages and of standard ones, by import path.
	dependencies map[string][]string
}

func newTypeChecker(t *Tree) (*typeChecker, error) {
	c := &typeChecker{tree: t, sources: map[string]*Package{}, imported: map[string]*types.Package{}}
	for _, p := range t.Packages {
		c.sources[module+"/"+p.Dir] = p
	}
	root, err := exec.Command("go", "env", "GOROOT").Output() // a binary that was built with -trimpath does not know it
	if err != nil {
		return nil, err
	}
	standard := os.DirFS(filepath.Join(strings.TrimSpace(string(root)), "src"))
	for _, dir := range generics {
		names, _ := fs.Glob(standard, dir+"/*.go") // the pattern is valid
		c.sources[dir] = &Package{Dir: dir}
		for _, name := range slices.DeleteFunc(names, isTestFile) {
			f, err := t.parse(standard, name)
			if err != nil {
				return nil, err
			}
			c.sources[dir].Files = append(c.sources[dir].Files, f)
		}
	}
	return c, nil
}

// findDependencies lets the checker read every package that this module imports, which takes a few seconds.
func (c *typeChecker) findDependencies() error {
	const format = `{{.ImportPath}}{{range .GoFiles}}{{"\t"}}{{$.Dir}}/{{.}}{{end}}`
	list := exec.Command("go", "list", "-e", "-deps", "-f", format, module+"/...")
	list.Env = append(os.Environ(), "CGO_ENABLED=0")
	listing, err := list.Output()
	if err != nil {
		return err
	}
	c.dependencies = map[string][]string{}
	for line := range strings.Lines(string(listing)) {
		fields := strings.Split(strings.TrimSpace(line), "\t")
		if _, isLocal := local(fields[0]); !isLocal {
			c.dependencies[fields[0]] = fields[1:]
		}
	}
	return nil
}

// readDependency adds a package to the sources.
func (c *typeChecker) readDependency(importPath string) error {
	if c.dependencies[importPath] == nil {
		return errors.New("not read")
	}
	p := &Package{Dir: importPath}
	for _, name := range c.dependencies[importPath] {
		f, err := c.tree.parse(os.DirFS(filepath.Dir(name)), filepath.Base(name))
		if err != nil {
			return err
		}
		p.Files = append(p.Files, f)
	}
	c.sources[importPath] = p
	return nil
}

// infoWithTests returns the types of the expressions in all files of p.
func (c *typeChecker) infoWithTests(p *Package) *types.Info {
	byPackage := map[string][]*ast.File{} // external tests are a package of their own
	for _, f := range p.Files {
		byPackage[f.Syntax.Name.Name] = append(byPackage[f.Syntax.Name.Name], f.Syntax)
	}
	info := &types.Info{Types: map[ast.Expr]types.TypeAndValue{}}
	config := types.Config{Importer: c, Error: func(error) {}}
	for name, files := range byPackage {
		_, _ = config.Check(name, c.tree.Fset, files, info) // files for other systems cause errors
	}
	return info
}

// infoOf returns the types of the expressions in the production code of p.
func (c *typeChecker) infoOf(p *Package) *types.Info {
	info := &types.Info{Types: map[ast.Expr]types.TypeAndValue{}}
	c.check(module+"/"+p.Dir, info)
	return info
}

// Import implements types.Importer.
func (c *typeChecker) Import(importPath string) (*types.Package, error) {
	if importPath == "unsafe" {
		return types.Unsafe, nil
	}
	if c.sources[importPath] == nil {
		if err := c.readDependency(importPath); err != nil {
			return nil, err
		}
	}
	if c.imported[importPath] == nil {
		c.imported[importPath] = c.check(importPath, nil)
	}
	return c.imported[importPath], nil
}

// check skips the bodies of functions if info is nil.
func (c *typeChecker) check(importPath string, info *types.Info) *types.Package {
	var files []*ast.File
	for _, f := range c.sources[importPath].Files {
		if !f.Test {
			files = append(files, f.Syntax)
		}
	}
	config := types.Config{Importer: c, IgnoreFuncBodies: info == nil, Error: func(error) {}}
	checked, _ := config.Check(importPath, c.tree.Fset, files, info) // the imports that are not read cause errors
	return checked
}

// selectsField reports whether e is one of the fields, which are listed by message, or its getter.
func selectsField(info *types.Info, e *ast.SelectorExpr, fields map[string][]string) bool {
	holder, field := info.TypeOf(e.X), strings.TrimPrefix(e.Sel.Name, "Get")
	if holder == nil {
		return false
	}
	// The getter's receiver is the message, also if that is embedded.
	getter, _, _ := types.LookupFieldOrMethod(holder, true, nil, "Get"+field)
	method, isMethod := getter.(*types.Func)
	return isMethod && slices.Contains(fields[messageName(method.Signature().Recv().Type())], field)
}
