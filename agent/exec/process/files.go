package process

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"skep/agent/exec"
	"skep/api/skep"
	"skep/model"
	"skep/model/template"
)

// file is a secret or config to write for a task.
type file struct {
	// path is relative to secretsDir or configsDir.
	path    string
	mode    os.FileMode
	content []byte
}

// payload holds all files of a task.
type payload struct{ secrets, configs []file }

// references loads a task's secrets and configs and expands their templates.
type references struct {
	spec *skep.ProcessSpec
	deps exec.Dependencies
	data template.Data
	env  []string
}

func (r references) load() (payload, error) {
	var p payload
	for _, reference := range r.spec.GetSecrets() {
		content, err := r.secret(reference)
		if err != nil {
			return payload{}, err
		}
		p.secrets = append(p.secrets, fileOf(reference, content))
	}
	for _, reference := range r.spec.GetConfigs() {
		content, err := r.config(reference)
		if err != nil {
			return payload{}, err
		}
		p.configs = append(p.configs, fileOf(reference, content))
	}
	return p, nil
}

func fileOf(reference *skep.FileReference, content []byte) file {
	f := file{path: model.FileTarget(reference), mode: os.FileMode(reference.GetMode()).Perm(), content: content}
	if reference.GetMode() == 0 {
		f.mode = 0o400
	}
	return f
}

func (r references) secret(reference *skep.FileReference) ([]byte, error) {
	secret, err := r.deps.Secret(reference.GetId())
	if err != nil {
		return nil, fmt.Errorf("get secret %s: %w", reference.GetName(), err)
	}
	content, _, err := r.data.Payload(secret.GetSpec().GetTemplating(), secret.GetSpec().GetData(), r.unexpanded())
	if err != nil {
		return nil, fmt.Errorf("expand secret %s: %w", reference.GetName(), err)
	}
	return content, nil
}

func (r references) config(reference *skep.FileReference) ([]byte, error) {
	config, err := r.deps.Config(reference.GetId())
	if err != nil {
		return nil, fmt.Errorf("get config %s: %w", reference.GetName(), err)
	}
	content, _, err := r.data.Payload(config.GetSpec().GetTemplating(), config.GetSpec().GetData(), r.unexpanded())
	if err != nil {
		return nil, fmt.Errorf("expand config %s: %w", reference.GetName(), err)
	}
	return content, nil
}

// unexpanded gives templates the raw content of other files, which rules out reference cycles.
func (r references) unexpanded() template.Files {
	return template.Files{
		Env: r.env,
		Secret: func(name string) ([]byte, error) {
			for _, reference := range r.spec.GetSecrets() {
				if model.FileTarget(reference) == name {
					secret, err := r.deps.Secret(reference.GetId())
					return secret.GetSpec().GetData(), err
				}
			}
			return nil, fmt.Errorf("the task has no secret with the target %q", name)
		},
		Config: func(name string) ([]byte, error) {
			for _, reference := range r.spec.GetConfigs() {
				if model.FileTarget(reference) == name {
					config, err := r.deps.Config(reference.GetId())
					return config.GetSpec().GetData(), err
				}
			}
			return nil, fmt.Errorf("the task has no config with the target %q", name)
		},
	}
}

// Subdirectories of allocation.Files.
const secretsDir, configsDir = "secrets", "configs"

// write creates dir, which must not exist, and writes the files into it.
func (p payload) write(dir string, owner taskUser) error {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	for name, files := range map[string][]file{secretsDir: p.secrets, configsDir: p.configs} {
		if len(files) == 0 {
			continue
		}
		if err := os.Mkdir(filepath.Join(dir, name), 0o700); err != nil {
			return err
		}
		for _, f := range files {
			if err := f.write(filepath.Join(dir, name)); err != nil {
				return err
			}
		}
	}
	return chownTree(dir, owner)
}

// chownTree transfers dir to owner, children first, so that the owner cannot modify the tree
// during the walk.
func chownTree(dir string, owner taskUser) error {
	var paths []string
	err := filepath.WalkDir(dir, func(path string, _ os.DirEntry, err error) error {
		paths = append(paths, path)
		return err
	})
	for _, path := range slices.Backward(paths) {
		err = errors.Join(err, owner.chown(path))
	}
	return err
}

func (f file) write(dir string) error {
	path := filepath.Join(dir, f.path)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	if err := os.WriteFile(path, f.content, 0o600); err != nil {
		return err
	}
	return os.Chmod(path, f.mode)
}

// filesPath chooses the directory for a task's files. Names in shared directories are
// unpredictable. Without a tmpfs it uses the task's directory, or os.TempDir for a user who cannot
// access that.
func filesPath(memory string, dir directory, owner taskUser) string {
	if memory == "" && owner.account == nil {
		return dir.path(filesDir)
	}
	if memory == "" {
		memory = os.TempDir()
	}
	return filepath.Join(memory, "skep-"+rand.Text())
}
