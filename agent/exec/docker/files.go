package docker

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"syscall"

	"github.com/moby/moby/api/types/mount"

	"skep/agent/exec"
	"skep/api"
	"skep/template"
)

// file is a secret or config to mount into a container.
type file struct {
	// target is its path in the container.
	target   string
	uid, gid int
	mode     os.FileMode
	content  []byte
}

// references loads a task's secrets and configs and expands their templates.
type references struct {
	spec *api.ContainerSpec // with its templates expanded
	deps exec.Dependencies
	data template.Data
}

// payloadSpec is the spec of a secret or config.
type payloadSpec interface {
	GetTemplating() *api.Driver
	GetData() []byte
}

func (r references) load() ([]file, error) {
	var files []file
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
		if c.GetFile() == nil { // runtime target; see credentials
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
func (r references) file(dir string, t *api.FileTarget, s payloadSpec) (file, error) {
	f := file{target: t.GetName(), mode: os.FileMode(t.GetMode()).Perm()}
	if !path.IsAbs(f.target) {
		f.target = path.Join(dir, f.target)
	}
	if t.GetMode() == 0 {
		f.mode = 0o400
	}
	var err error
	if f.uid, err = parseOwner(t.GetUid()); err != nil {
		return file{}, err
	}
	if f.gid, err = parseOwner(t.GetGid()); err != nil {
		return file{}, err
	}
	f.content, _, err = r.data.Payload(s.GetTemplating(), s.GetData(), r.unexpanded())
	return f, err
}

func parseOwner(text string) (int, error) {
	n, err := strconv.ParseUint(cmp.Or(text, "0"), 10, 31)
	if err != nil {
		return 0, fmt.Errorf("owner %q is not a number; names from the image cannot be resolved, so use a numeric uid and gid", text)
	}
	return int(n), nil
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

// credentials returns the security option for a Windows credential spec stored in a config.
func (r references) credentials() ([]string, error) {
	source, ok := r.spec.GetPrivileges().GetCredentialSpec().GetSource().(*api.Privileges_CredentialSpec_Config)
	if !ok {
		return nil, nil
	}
	config, err := r.deps.Config(source.Config)
	if err != nil {
		return nil, fmt.Errorf("get the credential spec: %w", err)
	}
	return []string{"credentialspec=raw://" + string(config.GetSpec().GetData())}, nil
}

// makeFilesDir creates FilesDir. Its parent may be world-writable, so an existing directory is
// accepted only if it is private to this user.
func (e *Executor) makeFilesDir() error {
	dir := e.config.FilesDir
	if dir == "" {
		return errors.New("no tmpfs for secrets and configs; mount one that swarmd can write to on /run or /dev/shm")
	}
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	info, err := os.Lstat(dir)
	if err != nil {
		return err
	}
	if s, ok := info.Sys().(*syscall.Stat_t); !ok || !info.IsDir() || int(s.Uid) != os.Geteuid() || info.Mode().Perm() != 0o700 {
		return fmt.Errorf("cannot store secrets in %s: it is not a directory private to swarmd; remove it", dir)
	}
	return nil
}

// writeFiles writes the task's files and returns their bind mounts.
func (c *controller) writeFiles(files []file) ([]mount.Mount, error) {
	if len(files) == 0 {
		return nil, nil
	}
	if err := c.executor.makeFilesDir(); err != nil {
		return nil, err
	}
	dir := c.files()
	if err := errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700)); err != nil {
		return nil, err
	}
	var mounts []mount.Mount
	for i, f := range files {
		source := filepath.Join(dir, strconv.Itoa(i))
		if err := f.write(source); err != nil {
			return nil, err
		}
		mounts = append(mounts, mount.Mount{Type: mount.TypeBind, Source: source, Target: f.target, ReadOnly: true})
	}
	return mounts, nil
}

func (f file) write(name string) error {
	if err := os.WriteFile(name, f.content, 0o600); err != nil {
		return err
	}
	if err := os.Lchown(name, f.uid, f.gid); err != nil {
		return fmt.Errorf("change owner of %s to %d:%d: %w; run swarmd as root", f.target, f.uid, f.gid, err)
	}
	return os.Chmod(name, f.mode)
}

// files returns the directory of the task's secrets and configs.
func (c *controller) files() string { return filepath.Join(c.executor.config.FilesDir, c.id) }

func (c *controller) removeFiles() error {
	if c.executor.config.FilesDir == "" {
		return nil
	}
	return os.RemoveAll(c.files())
}

// tasksWithFiles returns the IDs of the tasks that have a directory in FilesDir.
func (e *Executor) tasksWithFiles() ([]string, error) {
	entries, err := os.ReadDir(e.config.FilesDir)
	if err != nil && e.config.FilesDir != "" && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	tasks := make([]string, len(entries))
	for i, entry := range entries {
		tasks[i] = entry.Name()
	}
	return tasks, nil
}
