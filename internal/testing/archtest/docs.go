package archtest

import (
	"fmt"
	"path"
	"slices"
	"strings"
)

// Docs checks that every package has a doc.go with a package comment.
func Docs(t *Tree) []Violation {
	const fix = "add a package comment in doc.go that covers purpose, inputs and outputs, concurrency and failure behavior"
	var out []Violation
	for _, p := range t.Packages {
		i := slices.IndexFunc(p.Files, func(f *File) bool { return f.Name == "doc.go" })
		if i < 0 {
			out = append(out, Violation{p.Dir, "missing doc.go", fix})
			continue
		}
		syntax := p.Files[i].Syntax
		want := "Package " + syntax.Name.Name + " "
		if syntax.Name.Name == "main" {
			want = "Command " + path.Base(p.Dir) + " "
		}
		if got := strings.Join(strings.Fields(syntax.Doc.Text()), " "); !strings.HasPrefix(got, want) {
			out = append(out, Violation{path.Join(p.Dir, "doc.go"),
				fmt.Sprintf("package comment does not start with %q", want), fix})
		}
	}
	return out
}

// FolderDocs checks that a folder under internal/ has a doc.go even if all of its code is in subpackages.
func FolderDocs(t *Tree) []Violation {
	var missing []string
	for _, p := range t.Packages {
		for folder := path.Dir(p.Dir); strings.HasPrefix(folder, "internal/"); folder = path.Dir(folder) {
			if t.packageAt(folder) == nil && !slices.Contains(missing, folder) {
				missing = append(missing, folder)
			}
		}
	}
	var out []Violation
	for _, folder := range missing {
		out = append(out, Violation{folder, "missing doc.go", "add a doc.go that says what belongs in the folder, and what does not"})
	}
	return out
}

var genericNames = []string{"util", "utils", "common", "helper", "helpers", "misc", "shared", "lib", "types", "base"}

// Names rejects generic package names such as "util".
func Names(t *Tree) []Violation {
	var out []Violation
	for _, p := range t.Packages {
		if base := path.Base(p.Dir); slices.Contains(genericNames, base) {
			out = append(out, Violation{p.Dir, fmt.Sprintf("generic package name %q", base),
				"name the package after its purpose, or move its contents to the packages that use them"})
		}
	}
	return out
}
