package compose

import (
	"cmp"
	"context"
	"path/filepath"

	"github.com/compose-spec/compose-go/v2/loader"
	spec "github.com/compose-spec/compose-go/v2/types"

	"skep/model/swarmname"
)

// ProjectName returns the name that the files of a project give it, or "" if there are none.
func ProjectName(o Options) string {
	o.Compose = true
	s := &scanner{reader: newReader(o)}
	paths, err := s.locateProject()
	if err != nil {
		return ""
	}
	var files []spec.ConfigFile
	for _, path := range paths {
		text, err := readText(path)
		if err != nil {
			return ""
		}
		files = append(files, spec.ConfigFile{Content: []byte(text)})
	}
	return cmp.Or(s.declaredName(files), s.folderName())
}

// ServicesInNamedFiles returns the names in the swarm of all services in the files of a project, whatever their
// profiles. named is false unless the user has named those files. As in Compose, a project's name outranks COMPOSE_FILE.
func ServicesInNamedFiles(ctx context.Context, o Options) (names []string, named bool, _ error) {
	o.Compose = true
	probe := newReader(o)
	_, _ = probe.locateProject() // it reads .env, whose faults matter only if files are named
	namedByVariable := o.Name == "" && probe.env["COMPOSE_FILE"] != ""
	if len(o.Files) == 0 && !namedByVariable {
		return nil, false, nil
	}
	r := newReader(o)
	project, err := r.mergeProject(ctx)
	if err != nil {
		r.fail(err)
	}
	if project == nil {
		return nil, true, &Error{Problems: r.sorted(r.problems)}
	}
	for _, key := range sortedKeys(project.AllServices()) {
		names = append(names, r.serviceName(key))
	}
	return names, true, nil
}

// declaredName returns the name that a variable or the files give the project, or "".
func (s *scanner) declaredName(files []spec.ConfigFile) string {
	return cmp.Or(s.env[projectNameVariable], s.nameInFiles(files))
}

func (s *scanner) folderName() string { return loader.NormalizeProjectName(filepath.Base(s.dir)) }

// serviceName returns the name of a service in the swarm. Other services still reach it by its key.
func (r *reader) serviceName(key string) string {
	if !r.options.Compose {
		return r.name + "_" + key
	}
	return swarmname.OfService(r.name, key)
}

// translateNames renames the services and networks whose names only Compose accepts.
func (t *translator) translateNames() {
	const format = "is named %s in the swarm, where a name has at most 63 letters, digits, - and _"
	for key := range t.project.Services {
		if name := t.serviceName(key); name != t.name+"_"+key {
			t.warnf(t.at("services."+key), format, name)
		}
	}
	for key, n := range t.project.Networks {
		if name := swarmname.Of(n.Name); name != n.Name && n.Name != "" && !bool(n.External) {
			n.Name = name
			t.project.Networks[key] = n
			t.warnf(t.at("networks."+key), format, name)
		}
	}
}
