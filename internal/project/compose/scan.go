package compose

import (
	"cmp"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/template"
	spec "github.com/compose-spec/compose-go/v2/types"
	"github.com/docker/go-connections/nat"
	"go.yaml.in/yaml/v3"
)

const (
	// maxFiles limits how often a project includes or extends another file.
	maxFiles = 1000
	// maxIncludeDepth limits a chain of includes. compose-go processes the included services again at each level.
	maxIncludeDepth = 20
	// maxOverrides limits the documents that are merged over earlier ones. compose-go processes the whole result after each.
	maxOverrides = 200
)

// projectNameVariable names a project, and holds its name for the files.
const projectNameVariable = "COMPOSE_PROJECT_NAME"

// scanner parses every file of a project before compose-go does, which applies no limits and keeps
// no line numbers.
type scanner struct {
	*reader
	scanned  []*document            // including those that are only extended
	extended map[string][]*document // by path
	files    int
	// overrides is counted against maxOverrides.
	overrides int
}

// scope is what the files of a project, or of an included one, are read with.
type scope struct {
	dir string
	env map[string]string
	// parents are the files that include these, outermost first.
	parents []string
}

// base is a service that another one extends.
type base struct {
	*document
	key string
}

// scanProject names the project and scans its files. dir is its directory as the user would write it.
func (s *scanner) scanProject(files []spec.ConfigFile, dir string) error {
	declared := s.declaredName(files)
	s.nameIsImplied = s.name == "" && declared == ""
	s.ownName = cmp.Or(declared, s.folderName())
	s.name = cmp.Or(s.name, s.ownName)
	if s.name == "" || s.name != loader.NormalizeProjectName(s.name) {
		return Position{}.errorf("%.80q is not a project name; name the stack with lowercase letters, digits, - and _",
			s.name)
	}
	s.env[projectNameVariable] = s.name
	s.overrides = len(files) - 1
	for _, f := range files {
		s.scanFile(f.Filename, string(f.Content), scope{dir: dir, env: s.env})
	}
	return nil
}

// nameInFiles returns the last top-level name. The scan reports any errors, once the name is known.
func (s *scanner) nameInFiles(files []spec.ConfigFile) (name string) {
	for _, f := range files {
		var node yaml.Node
		for decoder := yaml.NewDecoder(strings.NewReader(string(f.Content))); decoder.Decode(&node) == nil; {
			var top struct{ Name string }
			isTooLong := len(node.Content[0].Content) > 2*maxEntries
			if isTooLong || node.Decode(&top) != nil {
				break
			}
			name = cmp.Or(top.Name, name)
		}
	}
	if len(name) > maxVariables {
		return name
	}
	name, _ = template.Substitute(name, s.lookupEnv)
	return loader.NormalizeProjectName(name)
}

func (s *scanner) scanFile(file, content string, in scope) {
	if s.stopped {
		return
	}
	documents, err := s.parse(file, content, in.env)
	s.failFile(err)
	if s.overrides += max(len(documents)-1, 0); s.overrides > maxOverrides {
		_ = s.stop(Position{File: file}.errorf("the project has more than %d override files and further YAML documents; "+
			"combine them, or use include", maxOverrides))
		return
	}
	s.documents, s.scanned = append(s.documents, documents...), append(s.scanned, documents...)
	in.parents = append(slices.Clip(in.parents), file)
	for _, d := range documents {
		d.validateTopLevel()
		includes, _ := d.root["include"].([]any)
		for i, entry := range includes {
			s.failFile(s.include(d.at(itemKey("include", i)), entry, in))
		}
		for _, name := range sortedKeys(child(d.root, "services")) {
			s.failFile(s.scanService(d, name, in.dir))
		}
	}
}

func (s *scanner) include(at Position, entry any, in scope) error {
	long, ok := entry.(mapping)
	if !ok {
		long = mapping{"path": entry}
	}
	paths := func(key string) (out []string) {
		for _, path := range list(long[key]) {
			out = append(out, resolve(in.dir, text(path)))
		}
		return out
	}
	files, envFiles := paths("path"), paths("env_file")
	if len(files) == 0 || s.stopped { // the schema requires a path
		return nil
	}
	if len(in.parents) > maxIncludeDepth {
		return s.stop(at.errorf("includes are nested more than %d levels deep; include the files from the main one", maxIncludeDepth))
	}
	s.overrides += len(files) - 1
	inner := scope{dir: cmp.Or(cmp.Or(paths("project_directory")...), filepath.Dir(files[0])), parents: in.parents}
	if len(envFiles) == 0 {
		envFiles = defaultEnvFile(inner.dir)
	}
	var err error
	if inner.env, err = s.withEnvFiles(in.env, envFiles); err != nil {
		return at.errorf("%w", err)
	}
	for _, file := range files {
		if i := slices.IndexFunc(in.parents, func(parent string) bool { return sameFile(parent, file) }); i >= 0 {
			return at.errorf("include cycle: %s -> %s; remove one of these entries",
				strings.Join(in.parents[i:], " -> "), file)
		}
		content, err := s.readOther(at, file)
		if err != nil {
			return err
		}
		s.scanFile(file, content, inner)
	}
	return nil
}

// readOther returns the text of a file that the one at the given position refers to.
func (s *scanner) readOther(at Position, file string) (string, error) {
	if s.files++; s.files > maxFiles {
		return "", s.stop(at.errorf("the project includes or extends more than %d files; split the stack", maxFiles))
	}
	if !isRegular(file) {
		return "", at.errorf("there is no file %.200s; only local files can be included or extended", file)
	}
	content, err := readText(file)
	if err != nil {
		return "", at.errorf("%w", err)
	}
	return content, s.charge(at, 0, len(content))
}

// scanService follows the chain of extends, and counts what the service inherits and its port ranges
// against the limits. It removes an extends that fails, so that the error is reported once.
func (s *scanner) scanService(d *document, name, dir string) error {
	key, env := "services."+name, d.env
	seen := map[base]bool{}
	for !s.stopped {
		current := base{d, "services." + name}
		service := child(child(d.root, "services"), name)
		values, size := portCount(service), 0
		if seen[current] {
			delete(service, "extends")
			return d.at(current.key + ".extends").errorf("the services extend each other; remove one extends")
		}
		if len(seen) > 0 {
			s.inherited[key] = append(s.inherited[key], current)
			mapScalars(service, func(value any) any { values, size = values+1, size+len(text(value)); return value })
		}
		seen[current] = true
		d.rejectNamesAfterTilde(current.key+".volumes", list(service["volumes"]))
		if err := d.charge(current.key, values, size); err != nil || service["extends"] == nil {
			return err
		}
		long, ok := service["extends"].(mapping)
		if !ok {
			long = mapping{"service": service["extends"]}
		}
		if name = text(long["service"]); long["file"] == nil {
			continue
		}
		file := resolve(dir, text(long["file"]))
		documents, err := s.extendedFile(d.at(current.key+".extends"), file, env)
		if err != nil {
			delete(service, "extends")
			return err
		}
		d, dir = documents[0], filepath.Dir(file)
	}
	return nil
}

// rejectNamesAfterTilde refuses mounts such as ~data, which could start a service on an empty folder. It has to see
// them as they are written, because compose-go resolves the paths of included and extended files.
func (d *document) rejectNamesAfterTilde(key string, mounts []any) {
	for _, mount := range mounts {
		var source string
		if long, isLong := mount.(mapping); isLong {
			source = text(long["source"])
		} else {
			source, _, _ = strings.Cut(text(mount), ":")
		}
		if first, _, _ := strings.Cut(source, "/"); strings.HasPrefix(first, "~") && first != "~" {
			d.failf(key, "%.80q is in your home folder for some versions of Compose, and in the project for others; "+
				"write %.80q or %.80q", source, "~/"+source[1:], "./"+source)
		}
	}
}

func (s *scanner) extendedFile(at Position, file string, env map[string]string) ([]*document, error) {
	if s.extended[file] == nil {
		content, err := s.readOther(at, file)
		if err != nil {
			return nil, err
		}
		if s.extended[file], err = s.parse(file, content, env); err != nil {
			return nil, err
		}
		s.scanned = append(s.scanned, s.extended[file]...)
	}
	return s.extended[file], nil
}

// portCount returns the number of ports in the ranges of a service, up to just above the limit.
func portCount(service mapping) (n int) {
	for _, entry := range list(service["ports"]) {
		if short, ok := entry.(string); ok && n <= maxValues {
			ports, _ := nat.ParsePortSpec(short) // compose-go reports an invalid entry
			n += len(ports)
		}
	}
	return n
}
