package compose

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/docker/cli/cli/compose/loader"
	"github.com/docker/cli/cli/compose/types"

	"skep/internal/text/userfile"
)

// reader holds the state of one call of Load.
type reader struct {
	name string
	dir  string // the directory of the first file, which all relative paths start from
	env  map[string]string

	documents     []*document
	extras        map[string]*serviceExtras // by the service's key
	warnings      []Warning
	reportedUnset map[string]bool // variable names
	setToFalse    map[string]bool // keys, according to the last file that sets each
}

// Load reads, validates and merges the files of a stack.
func Load(ctx context.Context, o Options) (*Stack, error) {
	r, err := newReader(o)
	if err != nil {
		return nil, err
	}
	details := types.ConfigDetails{WorkingDir: r.dir, Environment: r.env}
	for _, path := range o.Files {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		d, err := r.read(path, o)
		if err != nil {
			return nil, err
		}
		r.documents = append(r.documents, d)
		details.ConfigFiles = append(details.ConfigFiles, types.ConfigFile{Filename: d.file, Config: d.root})
	}
	config, err := loader.Load(details, func(o *loader.Options) { o.SkipInterpolation, o.SkipValidation = true, true })
	if err != nil {
		return nil, fmt.Errorf("%s: %w", strings.Join(o.Files, ", "), err)
	}
	stack, err := (&builder{reader: r, config: config, stack: &Stack{Name: o.Name}}).build()
	if err != nil {
		return nil, err
	}
	stack.Warnings = r.sortedWarnings()
	return stack, nil
}

func newReader(o Options) (*reader, error) {
	if o.Name == "" {
		return nil, errors.New("the stack has no name")
	}
	if len(o.Files) == 0 {
		return nil, errors.New("no Compose file: specify one with --compose-file")
	}
	first, err := filepath.Abs(o.Files[0])
	if err != nil {
		return nil, err
	}
	r := &reader{
		name: o.Name, dir: filepath.Dir(first), env: map[string]string{},
		extras: map[string]*serviceExtras{}, reportedUnset: map[string]bool{}, setToFalse: map[string]bool{},
	}
	for _, entry := range o.Env {
		if name, value, ok := strings.Cut(entry, "="); ok {
			r.env[name] = value
		}
	}
	return r, nil
}

// read returns one file in the dialect of Docker's loader.
func (r *reader) read(path string, o Options) (*document, error) {
	d := &document{reader: r, file: path, lines: map[string]int{}, interpolated: map[string]bool{}, respelled: map[string]bool{}}
	var data []byte
	var err error
	if path == "-" && o.Stdin != nil {
		d.file = "standard input"
		data, err = userfile.ReadLimited(o.Stdin, d.file, userfile.MaxText)
	} else {
		data, err = userfile.Read(path, userfile.MaxText)
	}
	if err != nil {
		return nil, err
	}
	text, err := userfile.DecodeText(data)
	if err != nil {
		return nil, d.at("").errorf("%w", err)
	}
	if err := d.parse(text); err != nil {
		return nil, err
	}
	d.dropUnvalidated()
	if err := d.validate(); err != nil {
		return nil, err
	}
	return d, d.reduce()
}

// path resolves a path in a file.
func (r *reader) path(name string) string {
	if filepath.IsAbs(name) {
		return name
	}
	return filepath.Join(r.dir, name)
}

// find returns the position of a key in the last file that sets it.
func (r *reader) find(key string) (Position, bool) {
	for _, d := range slices.Backward(r.documents) {
		if _, ok := d.lines[key]; ok {
			return d.at(key), true
		}
	}
	return r.documents[0].at(key), false
}

func (r *reader) warnf(at Position, format string, args ...any) {
	r.warnings = append(r.warnings, Warning{Source: at, Message: fmt.Sprintf(format, args...)})
}

// sortedWarnings returns the warnings in the order of the files and their lines.
func (r *reader) sortedWarnings() []Warning {
	file := func(w Warning) int {
		return slices.IndexFunc(r.documents, func(d *document) bool { return d.file == w.Source.File })
	}
	slices.SortStableFunc(r.warnings, func(a, b Warning) int {
		return cmp.Or(cmp.Compare(file(a), file(b)), cmp.Compare(a.Source.Line, b.Source.Line), cmp.Compare(a.Source.Key, b.Source.Key))
	})
	return slices.Compact(r.warnings)
}

func (p Position) errorf(format string, args ...any) error {
	return fmt.Errorf("%s: %w", p, fmt.Errorf(format, args...))
}

func sortedKeys[M ~map[string]V, V any](m M) []string { return slices.Sorted(maps.Keys(m)) }
