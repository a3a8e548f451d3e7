// Command apidiff fails if the exported Go API of a module is incompatible with that of an earlier commit.
//
//	apidiff REPOSITORY COMMIT...
//
// It type-checks the declarations from source. The command in golang.org/x/exp would compile each commit, which takes minutes.
package main

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"
)

func main() {
	if len(os.Args) < 3 {
		fmt.Fprintln(os.Stderr, "usage: apidiff REPOSITORY COMMIT...")
		os.Exit(2)
	}
	if err := check(os.Args[1], os.Args[2:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// check returns an error for each incompatible change.
func check(repository string, commits []string) error {
	current, err := load(repository)
	if err != nil {
		return err
	}
	var incompatible []error
	for _, commit := range commits {
		released, err := loadCommit(repository, commit)
		if err != nil {
			return fmt.Errorf("load commit %s: %w", commit, err)
		}
		for _, change := range apidiff.ModuleChanges(released, current).Changes {
			if !change.Compatible {
				incompatible = append(incompatible, fmt.Errorf("since %s: %s", commit, change.Message))
			}
		}
	}
	return errors.Join(incompatible...)
}

func loadCommit(repository, commit string) (*apidiff.Module, error) {
	dir, err := os.MkdirTemp("", "apidiff")
	if err != nil {
		return nil, err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	const extract = `set -o pipefail; git -C "$1" archive "$2" | tar -x -C "$3"`
	if out, err := exec.Command("bash", "-c", extract, "bash", repository, commit, dir).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("%w: %sif this clone is shallow, run 'git fetch --unshallow'", err, out)
	}
	return load(dir)
}

// load returns the packages of the module in dir, except the internal ones.
func load(dir string) (*apidiff.Module, error) {
	config := &packages.Config{
		Dir:  dir,
		Env:  append(os.Environ(), "CGO_ENABLED=0"), // files for cgo have types only after a compilation
		Mode: packages.NeedName | packages.NeedFiles | packages.NeedImports | packages.NeedDeps | packages.NeedModule,
	}
	own, err := packages.Load(config, "./...")
	if err != nil {
		return nil, err
	}
	public := slices.DeleteFunc(own, isInternal)
	if len(public) == 0 {
		return nil, fmt.Errorf("%s has no public package", dir)
	}
	files := token.NewFileSet()
	for p := range packages.Postorder(public) {
		if p.Types, err = typeCheck(files, p); err != nil {
			return nil, fmt.Errorf("package %s: %w", p.PkgPath, err)
		}
	}
	module := &apidiff.Module{Path: public[0].Module.Path}
	for _, p := range public {
		module.Packages = append(module.Packages, p.Types)
	}
	return module, nil
}

func isInternal(p *packages.Package) bool {
	return slices.Contains(strings.Split(p.PkgPath, "/"), "internal")
}

// typeCheck needs the types of all packages that p imports.
func typeCheck(files *token.FileSet, p *packages.Package) (*types.Package, error) {
	if p.PkgPath == "unsafe" {
		return types.Unsafe, nil
	}
	if len(p.Errors) > 0 {
		return nil, p.Errors[0]
	}
	var parsed []*ast.File
	for _, name := range p.GoFiles {
		file, err := parser.ParseFile(files, name, nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		parsed = append(parsed, file)
	}
	config := types.Config{IgnoreFuncBodies: true, Importer: imports(p.Imports)}
	return config.Check(p.PkgPath, files, parsed, nil)
}

// imports has the packages that one package imports, by the path in its source.
type imports map[string]*packages.Package

func (i imports) Import(path string) (*types.Package, error) { return i[path].Types, nil }
