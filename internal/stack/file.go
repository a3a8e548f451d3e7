package stack

import (
	"cmp"
	"crypto/subtle"
	"iter"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// file is a secret or a config. A requested one has no ID.
type file struct {
	kind               store.Kind
	id                 string
	meta               *api.Meta
	annotations        *api.Annotations
	data               []byte
	templating, driver *api.Driver
}

// secretFile returns the requested form of a secret.
func secretFile(s *api.SecretSpec) file {
	return file{kind: store.KindSecret, annotations: s.GetAnnotations(), data: s.GetData(), templating: s.GetTemplating(), driver: s.GetDriver()}
}

// configFile returns the requested form of a config.
func configFile(c *api.ConfigSpec) file {
	return file{kind: store.KindConfig, annotations: c.GetAnnotations(), data: c.GetData(), templating: c.GetTemplating()}
}

// stored returns f with the ID and metadata of the object that holds it.
func (f file) stored(o store.Object) file {
	f.id, f.meta = o.GetId(), o.GetMeta()
	return f
}

// secretSpec returns f as a secret.
func (f file) secretSpec() *api.SecretSpec {
	return &api.SecretSpec{Annotations: f.annotations, Data: f.data, Templating: f.templating, Driver: f.driver}
}

// configSpec returns f as a config.
func (f file) configSpec() *api.ConfigSpec {
	return &api.ConfigSpec{Annotations: f.annotations, Data: f.data, Templating: f.templating}
}

// name returns the name of this version.
func (f file) name() string { return f.annotations.GetName() }

// key returns the name that all versions of f share.
func (f file) key() objectKey {
	return objectKey{f.kind, state.FirstVersion(f.annotations)}
}

// number returns the version number, starting at 1.
func (f file) number() int {
	if f.name() == f.key().name {
		return 1
	}
	n, _ := strconv.ParseUint(f.name()[strings.LastIndex(f.name(), "v")+1:], 10, 30) // 0 if labelled by hand
	return int(n)
}

// asVersion returns f under the name of one of its versions.
func (f file) asVersion(name string) file {
	if name != f.name() {
		f.annotations = state.LaterVersion(f.annotations, name)
	}
	return f
}

// sameContent compares everything that an update cannot change.
func (f file) sameContent(other file) bool {
	return subtle.ConstantTimeCompare(f.data, other.data) == 1 && proto.Equal(f.templating, other.templating) && proto.Equal(f.driver, other.driver)
}

// versionsIn groups the secrets and configs of a snapshot by key, oldest version first.
func versionsIn(s *store.Snapshot) map[objectKey][]file {
	versions := map[objectKey][]file{}
	add := func(f file) { versions[f.key()] = append(versions[f.key()], f) }
	for o := range s.Secrets.All() {
		if !o.GetInternal() {
			add(secretFile(o.GetSpec()).stored(o))
		}
	}
	for o := range s.Configs.All() {
		add(configFile(o.GetSpec()).stored(o))
	}
	for _, files := range versions {
		slices.SortFunc(files, func(a, b file) int { return cmp.Compare(a.number(), b.number()) })
	}
	return versions
}

// fileNamed returns the secret or config with a name.
func fileNamed(s *store.Snapshot, key objectKey) (file, bool) {
	if key.kind == store.KindSecret {
		o, ok := s.Secrets.Named(key.name)
		return secretFile(o.GetSpec()).stored(o), ok
	}
	o, ok := s.Configs.Named(key.name)
	return configFile(o.GetSpec()).stored(o), ok
}

// fileIDs yields the IDs of the secrets and configs of a task, as the entries of a set.
func fileIDs(spec *api.TaskSpec) iter.Seq2[string, bool] {
	return func(yield func(string, bool) bool) {
		for _, r := range slices.AppendSeq(slices.Collect(model.SecretsOf(spec)), model.ConfigsOf(spec)) {
			if !yield(r.ID, true) {
				return
			}
		}
	}
}

// bindFiles replaces each reference to a secret or config with the ID and name that bind returns for it.
func bindFiles(task *api.TaskSpec, bind func(kind store.Kind, name string) (id, version string)) error {
	c := task.GetContainer()
	for _, s := range c.GetSecrets() {
		s.SecretId, s.SecretName = bind(store.KindSecret, s.SecretName)
	}
	for _, s := range c.GetConfigs() {
		s.ConfigId, s.ConfigName = bind(store.KindConfig, s.ConfigName)
	}
	if source, ok := c.GetPrivileges().GetCredentialSpec().GetSource().(*api.Privileges_CredentialSpec_Config); ok {
		source.Config, _ = bind(store.KindConfig, source.Config)
	}
	p, err := model.Process(task)
	if p == nil {
		return err
	}
	task.ResourceReferences = nil
	set := func(kind store.Kind, resource api.ResourceType, files []*skep.FileReference) {
		for _, f := range files {
			name := f.Name
			if f.Id, f.Name = bind(kind, name); f.Name != name {
				f.Target = cmp.Or(f.Target, name) // the file keeps its path
			}
			task.ResourceReferences = append(task.ResourceReferences, &api.ResourceReference{ResourceId: f.Id, ResourceType: resource})
		}
	}
	set(store.KindSecret, api.ResourceType_SECRET, p.Secrets)
	set(store.KindConfig, api.ResourceType_CONFIG, p.Configs)
	// The order of swarmctl service update, which would otherwise replace the tasks.
	slices.SortFunc(task.ResourceReferences, func(a, b *api.ResourceReference) int { return strings.Compare(a.ResourceId, b.ResourceId) })
	task.GetGeneric().Payload, err = anypb.New(p)
	return err
}
