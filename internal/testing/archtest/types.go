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
// an expression that depends on another import has no type.
type typeChecker struct {
	tree *Tree
	// sources and imported hold packages by import path.
	sources  map[string]*Package
	imported map[string]*types.Package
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

// infoOf returns the types of the expressions in the production code of p.
func (c *typeChecker) infoOf(p *Package) *types.Info {
	info := &types.Info{Types: map[ast.Expr]types.TypeAndValue{}}
	c.check(module+"/"+p.Dir, info)
	return info
}

// Import implements types.Importer.
func (c *typeChecker) Import(importPath string) (*types.Package, error) {
	if c.sources[importPath] == nil {
		return nil, errors.New("not read")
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
