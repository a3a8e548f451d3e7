package compose

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/cli"
	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/schema"
	"github.com/compose-spec/compose-go/v2/transform"
	spec "github.com/compose-spec/compose-go/v2/types"
	"github.com/compose-spec/compose-go/v2/validation"
)

// readProject loads the files as docker compose does, and translates them into one document in the
// dialect of Docker's loader.
func (r *reader) readProject(ctx context.Context) ([]*document, error) {
	project, err := r.mergeProject(ctx)
	if err != nil || project == nil {
		return nil, err
	}
	if project, err = r.withTargets(project); err != nil {
		return nil, err
	}
	d := r.newDocument("", nil)
	d.translated = true
	if d.root, err = r.translate(ctx, project); err != nil {
		return nil, err
	}
	d.dropUnvalidated()
	d.reduce()
	return []*document{d}, nil
}

// mergeProject returns what the files define together. It returns nil if their faults, which it records, prevent that.
func (r *reader) mergeProject(ctx context.Context) (*spec.Project, error) {
	files, err := r.locateProject()
	if err != nil {
		return nil, err
	}
	details := spec.ConfigDetails{WorkingDir: r.dir, Environment: r.env}
	for _, path := range files {
		if slices.Contains(cli.DefaultOverrideFileNames, filepath.Base(path)) {
			r.hasOverride = true
		}
		file, text, err := r.readFile(path)
		if err != nil {
			r.failFile(err)
			continue
		}
		r.lastFile = file
		details.ConfigFiles = append(details.ConfigFiles, spec.ConfigFile{Filename: file, Content: []byte(text)})
	}
	s := &scanner{reader: r, extended: map[string][]*document{}}
	if err := s.scanProject(details.ConfigFiles, filepath.Dir(files[0])); err != nil {
		return nil, err
	}
	var project *spec.Project
	var malformed error
	if len(r.problems) == 0 {
		project, malformed = r.loadProject(ctx, details)
	}
	if project == nil || malformed != nil {
		s.diagnose(malformed)
	}
	if project == nil {
		r.incomplete = true
	}
	return project, nil
}

// locateProject returns the project's files, and sets its directory and variables.
func (r *reader) locateProject() (files []string, err error) {
	files, envFiles := r.options.Files, r.options.EnvFiles
	if listed := r.env["COMPOSE_ENV_FILES"]; len(envFiles) == 0 && listed != "" {
		envFiles = strings.Split(listed, ",")
	}
	disabled, _ := strconv.ParseBool(r.env["COMPOSE_DISABLE_ENV_FILE"])
	addDotEnv := func(dir string) (err error) {
		if len(envFiles) == 0 && !disabled {
			r.env, err = r.withEnvFiles(r.env, defaultEnvFile(dir))
		}
		return err
	}
	if r.env, err = r.withEnvFiles(r.env, envFiles); err != nil {
		return nil, err
	}
	if len(files) == 0 {
		if err := addDotEnv("."); err != nil { // it can set COMPOSE_FILE
			return nil, err
		}
		if files, err = r.defaultFiles(); err != nil {
			return nil, err
		}
	}
	if r.dir, err = filepath.Abs(filepath.Dir(files[0])); err != nil {
		return nil, err
	}
	return files, addDotEnv(filepath.Dir(files[0]))
}

// defaultEnvFile returns the .env file of a directory, if it has one.
func defaultEnvFile(dir string) []string {
	path := filepath.Join(dir, ".env")
	if info, err := os.Stat(path); err != nil || info.IsDir() {
		return nil
	}
	return []string{path}
}

var errNoProject = fmt.Errorf("no %s in this directory or its parents; go to the project's folder, or name its file",
	strings.Join(cli.DefaultFileNames, " or "))

// InProject reports whether docker compose would find files here, even if they are invalid.
func InProject(env []string) bool {
	_, err := newReader(Options{Compose: true, Env: env}).locateProject()
	return !errors.Is(err, errNoProject)
}

// defaultFiles returns the files of COMPOSE_FILE, or else those of the nearest directory that has any.
func (r *reader) defaultFiles() ([]string, error) {
	if listed := r.env["COMPOSE_FILE"]; listed != "" {
		return strings.Split(listed, cmp.Or(r.env["COMPOSE_PATH_SEPARATOR"], string(os.PathListSeparator))), nil
	}
	for dir := "."; ; dir = filepath.Join(dir, "..") {
		if files := r.firstOf(dir, cli.DefaultFileNames); len(files) > 0 {
			r.discovered = slices.Concat(files, r.firstOf(dir, cli.DefaultOverrideFileNames))
			return r.discovered, nil
		}
		if abs, err := filepath.Abs(dir); err != nil || abs == filepath.Dir(abs) {
			return nil, errNoProject
		}
	}
}

func (r *reader) firstOf(dir string, names []string) []string {
	var found []string
	for _, name := range names {
		switch path := filepath.Join(dir, name); {
		case !isRegular(path):
		case len(found) == 0:
			found = []string{path}
		default:
			r.warnf(Position{File: path}, "ignored: %s takes precedence", found[0])
		}
	}
	return found
}

// loadProject runs compose-go. Paths stay relative to the project's directory. If the project violates
// the schema, its valid part may be returned together with the error, so that its other faults are found.
func (r *reader) loadProject(ctx context.Context, details spec.ConfigDetails) (_ *spec.Project, malformed error) {
	defer catch(&malformed)
	configure := func(o *loader.Options) {
		o.ResolvePaths, o.SkipResolveEnvironment, o.SkipResolveLabels = false, true, true
		o.SkipValidation, o.Profiles = true, r.profiles() // the result is validated below
		o.SetProjectName(r.name, true)
		markNamedIngress(o)
		acceptQuotedWeights(o)
	}
	model, err := loader.LoadModelWithContext(ctx, details, configure)
	if err != nil {
		return nil, err
	}
	delete(model, "version")
	keepEmptyLists(model)
	if malformed = schema.Validate(model); malformed != nil {
		merged := newReader(Options{}).newDocument("", nil) // diagnose reports the violations in each file
		merged.root = model
		merged.validate()
		dropRemovedItems(model)
	} else if err := validateModel(model); err != nil {
		return nil, err
	}
	r.model = model
	options := loader.ToOptions(&details, []func(*loader.Options){configure})
	project, err := r.bindModel(model, options, details)
	if malformed != nil {
		return project, malformed
	}
	return project, err
}

// bindModel turns a model into a project, and records compose-go's objection to it, if any. compose-go's search for cycles
// takes exponential time, so its check does not get the dependencies among the active services. checkCycles examines those.
func (r *reader) bindModel(model mapping, options *loader.Options, details spec.ConfigDetails) (*spec.Project, error) {
	options.SkipConsistencyCheck = true
	project, err := loader.ModelToProject(model, options, details)
	if err != nil {
		r.inconsistent = err
		return nil, err
	}
	for name := range project.Services {
		dependsOn := child(child(child(model, "services"), name), "depends_on")
		for other := range dependsOn {
			if _, isActive := project.Services[other]; isActive {
				delete(dependsOn, other)
			}
		}
	}
	options.SkipConsistencyCheck = false
	_, r.inconsistent = loader.ModelToProject(model, options, details)
	return project, nil
}

// validateModel applies the rules that the schema cannot express. compose-go has already given a config the value of its
// environment as content, and would reject the two together.
func validateModel(model mapping) error {
	configs := mapping{}
	for name := range child(model, "configs") {
		config := maps.Clone(child(child(model, "configs"), name))
		if config["environment"] != nil {
			delete(config, "content")
		}
		configs[name] = config
	}
	written := maps.Clone(model)
	written["configs"] = configs
	return validation.Validate(written)
}

// keepEmptyLists replaces the nil lists that compose-go leaves, as after a !reset of the only item. The schema would
// reject them as null.
func keepEmptyLists(m mapping) {
	for key, value := range m {
		switch value := value.(type) {
		case mapping:
			keepEmptyLists(value)
		case []any:
			if value == nil {
				m[key] = []any{}
			}
		}
	}
}

// catch turns a panic into an error. compose-go panics on some values of the wrong type, which it
// uses before it validates them.
func catch(err *error) {
	if cause := recover(); cause != nil {
		*err = fmt.Errorf("a value has the wrong type: %v", cause)
	}
}

// diagnose finds all faults of a project that compose-go rejects, because its error has only one,
// and no line. That error, which may be nil, is reported if there is no other.
func (s *scanner) diagnose(cause error) {
	if s.stopped {
		return
	}
	for _, d := range s.scanned {
		d.dropExtensions()
		d.validate()
		for _, section := range []string{"services", "networks", "volumes", "secrets", "configs"} {
			for name, object := range child(d.root, section) {
				settings, _ := object.(mapping)
				for setting, value := range settings {
					d.checkSetting(section, name, setting, value)
				}
			}
		}
	}
	if len(s.problems) == 0 {
		s.fail(Position{File: s.documents[0].file}.errorf("%w", cause))
	}
}

// checkSetting reports a value that compose-go cannot decode.
func (d *document) checkSetting(section, name, setting string, value any) {
	check := func(key string, value any) {
		if err := decodeAlone(mapping{section: mapping{"a": mapping{setting: value}}}); err != nil {
			d.failf(key, "%.300s", strings.Join(strings.Fields(rootCause(err).Error()), " "))
		}
	}
	key := section + "." + name + "." + setting
	if !slices.Contains([]string{"ports", "volumes", "extra_hosts"}, setting) {
		if value != nil && !d.failed[key] {
			check(key, value)
		}
		return
	}
	items, _ := value.([]any)
	for i, item := range items {
		if item != nil {
			check(itemKey(key, i), []any{item})
		}
	}
}

func decodeAlone(file mapping) (err error) {
	defer catch(&err)
	if file, err = transform.Canonical(file, false); err != nil {
		return err
	}
	return loader.Transform(file, &spec.Project{})
}
