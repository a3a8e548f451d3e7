package taskfiles

import (
	"cmp"
	"fmt"
	"os"
	"path"
	"strconv"

	"skep/api"
	"skep/api/skep"
	"skep/model/template"
)

// File is a secret or config to mount into a container.
type File = skep.ContainerFile

// Source has the secrets and configs of a task.
type Source interface {
	Secret(id string) (*api.Secret, error)
	Config(id string) (*api.Config, error)
}

// references loads a task's secrets and configs and expands their templates.
type references struct {
	spec *api.ContainerSpec // with its templates expanded
	deps Source
	data template.Data
}

// payloadSpec is the spec of a secret or config.
type payloadSpec interface {
	GetTemplating() *api.Driver
	GetData() []byte
}

// Load returns the files of a container. The templates in spec must have been expanded.
func Load(spec *api.ContainerSpec, from Source, data template.Data) ([]*File, error) {
	r := references{spec: spec, deps: from, data: data}
	var files []*File
	for _, s := range r.spec.GetSecrets() {
		secret, err := r.deps.Secret(s.GetSecretId())
		if err != nil {
			return nil, fmt.Errorf("get secret %s: %w", s.GetSecretName(), err)
		}
		f, err := r.file("/run/secrets", s.GetFile(), secret.GetSpec())
		if err != nil {
			return nil, fmt.Errorf("secret %s: %w", s.GetSecretName(), err)
		}
		files = append(files, f)
	}
	for _, c := range r.spec.GetConfigs() {
		if c.GetFile() == nil { // a credential spec
			continue
		}
		config, err := r.deps.Config(c.GetConfigId())
		if err != nil {
			return nil, fmt.Errorf("get config %s: %w", c.GetConfigName(), err)
		}
		f, err := r.file("/", c.GetFile(), config.GetSpec())
		if err != nil {
			return nil, fmt.Errorf("config %s: %w", c.GetConfigName(), err)
		}
		files = append(files, f)
	}
	return files, nil
}

// file builds the file for target t. A relative target is resolved against dir.
func (r references) file(dir string, t *api.FileTarget, s payloadSpec) (*File, error) {
	f := &File{Target: t.GetName(), Mode: uint32(os.FileMode(t.GetMode()).Perm())}
	if !path.IsAbs(f.Target) {
		f.Target = path.Join(dir, f.Target)
	}
	if t.GetMode() == 0 {
		f.Mode = 0o400
	}
	var err error
	if f.Uid, err = parseOwner(t.GetUid()); err != nil {
		return nil, err
	}
	if f.Gid, err = parseOwner(t.GetGid()); err != nil {
		return nil, err
	}
	f.Content, _, err = r.data.Payload(s.GetTemplating(), s.GetData(), r.unexpanded())
	return f, err
}

func parseOwner(text string) (uint32, error) {
	n, err := strconv.ParseUint(cmp.Or(text, "0"), 10, 31)
	if err != nil {
		return 0, fmt.Errorf("owner %q is not a number; names from the image cannot be resolved, so use a numeric uid and gid", text)
	}
	return uint32(n), nil
}

// unexpanded gives templates the raw content of other files, which rules out reference cycles.
func (r references) unexpanded() template.Files {
	return template.Files{
		Env: r.spec.GetEnv(),
		Secret: func(name string) ([]byte, error) {
			for _, s := range r.spec.GetSecrets() {
				if s.GetFile().GetName() == name {
					secret, err := r.deps.Secret(s.GetSecretId())
					return secret.GetSpec().GetData(), err
				}
			}
			return nil, fmt.Errorf("the task has no secret with the target %q", name)
		},
		Config: func(name string) ([]byte, error) {
			for _, c := range r.spec.GetConfigs() {
				if c.GetFile().GetName() == name {
					config, err := r.deps.Config(c.GetConfigId())
					return config.GetSpec().GetData(), err
				}
			}
			return nil, fmt.Errorf("the task has no config with the target %q", name)
		},
	}
}
