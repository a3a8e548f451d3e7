package lookup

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

// File is a secret or a config. A requested one has no ID.
type File struct {
	Kind               store.Kind
	ID                 string
	Meta               *api.Meta
	Annotations        *api.Annotations
	data               []byte
	templating, driver *api.Driver
}

// SecretFile returns the requested form of a secret.
func SecretFile(s *api.SecretSpec) File {
	return File{Kind: store.KindSecret, Annotations: s.GetAnnotations(), data: s.GetData(), templating: s.GetTemplating(), driver: s.GetDriver()}
}

// ConfigFile returns the requested form of a config.
func ConfigFile(c *api.ConfigSpec) File {
	return File{Kind: store.KindConfig, Annotations: c.GetAnnotations(), data: c.GetData(), templating: c.GetTemplating()}
}

// Stored returns f with the ID and metadata of the object that holds it.
func (f File) Stored(o store.Object) File {
	f.ID, f.Meta = o.GetId(), o.GetMeta()
	return f
}

// SecretSpec returns f as a secret.
func (f File) SecretSpec() *api.SecretSpec {
	return &api.SecretSpec{Annotations: f.Annotations, Data: f.data, Templating: f.templating, Driver: f.driver}
}

// ConfigSpec returns f as a config.
func (f File) ConfigSpec() *api.ConfigSpec {
	return &api.ConfigSpec{Annotations: f.Annotations, Data: f.data, Templating: f.templating}
}

// Name returns the name of this version.
func (f File) Name() string { return f.Annotations.GetName() }

// Key returns the name that all versions of f share.
func (f File) Key() Key {
	return Key{f.Kind, state.FirstVersion(f.Annotations)}
}

// Number returns the version number, starting at 1.
func (f File) Number() int {
	if f.Name() == f.Key().Name {
		return 1
	}
	n, _ := strconv.ParseUint(f.Name()[strings.LastIndex(f.Name(), "v")+1:], 10, 30) // 0 if labelled by hand
	return int(n)
}

// AsVersion returns f under the name of one of its versions.
func (f File) AsVersion(name string) File {
	if name != f.Name() {
		f.Annotations = state.LaterVersion(f.Annotations, name)
	}
	return f
}

// SameContent compares everything that an update cannot change.
func (f File) SameContent(other File) bool {
	return subtle.ConstantTimeCompare(f.data, other.data) == 1 && proto.Equal(f.templating, other.templating) && proto.Equal(f.driver, other.driver)
}

// VersionsIn groups the secrets and configs of a snapshot by key, oldest version first.
func VersionsIn(s *store.Snapshot) map[Key][]File {
	versions := map[Key][]File{}
	add := func(f File) { versions[f.Key()] = append(versions[f.Key()], f) }
	for o := range s.Secrets.All() {
		if !o.GetInternal() {
			add(SecretFile(o.GetSpec()).Stored(o))
		}
	}
	for o := range s.Configs.All() {
		add(ConfigFile(o.GetSpec()).Stored(o))
	}
	for _, files := range versions {
		slices.SortFunc(files, func(a, b File) int { return cmp.Compare(a.Number(), b.Number()) })
	}
	return versions
}

// FileNamed returns the secret or config with a name.
func FileNamed(s *store.Snapshot, key Key) (File, bool) {
	if key.Kind == store.KindSecret {
		o, ok := s.Secrets.Named(key.Name)
		return SecretFile(o.GetSpec()).Stored(o), ok
	}
	o, ok := s.Configs.Named(key.Name)
	return ConfigFile(o.GetSpec()).Stored(o), ok
}

// FileIDs yields the IDs of the secrets and configs of a task, as the entries of a set.
func FileIDs(spec *api.TaskSpec) iter.Seq2[string, bool] {
	return func(yield func(string, bool) bool) {
		for _, r := range slices.AppendSeq(slices.Collect(model.SecretsOf(spec)), model.ConfigsOf(spec)) {
			if !yield(r.ID, true) {
				return
			}
		}
	}
}

// BindFiles replaces each reference to a secret or config with the ID and name that bind returns for it.
func BindFiles(task *api.TaskSpec, bind func(kind store.Kind, name string) (id, version string)) error {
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
