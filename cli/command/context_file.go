package command

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"skep/cli/output"
	"skep/internal/sys/vfs"
)

// DefaultContext stands for the default sockets. It is not stored.
const DefaultContext = "default"

// ContextFile holds the user's contexts.
type ContextFile struct {
	Current  string          `json:"current,omitempty"`
	Contexts []StoredContext `json:"contexts"`
}

// StoredContext is a name for the servers of one swarm, and for the directory with the user's certificate.
type StoredContext struct {
	Name     string   `json:"name"`
	Servers  []string `json:"servers"`
	CertPath string   `json:"cert_path,omitempty"`
}

// Find returns the context with a name, or an error with [ExitNotFound].
func (f *ContextFile) Find(name string) (StoredContext, error) {
	if i := slices.IndexFunc(f.Contexts, func(c StoredContext) bool { return c.Name == name }); i >= 0 {
		return f.Contexts[i], nil
	}
	return StoredContext{}, Exitf(ExitNotFound, "context %q not found; 'swarmctl context ls' lists them", name)
}

// ContextsPath returns the path of the file with the user's contexts.
func ContextsPath() (string, error) {
	dir, err := os.UserConfigDir()
	return filepath.Join(dir, "swarmctl", "contexts.json"), err
}

// LoadContexts reads the contexts. A user without a home directory has none, and neither has one who
// cannot enter it, as after "sudo -u".
func LoadContexts() (*ContextFile, error) {
	file := &ContextFile{}
	path, err := ContextsPath()
	if err == nil {
		_, err = os.Stat(path)
	}
	if err != nil {
		return file, nil //nolint:nilerr // the default sockets must work without a configuration
	}
	data, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(data, file)
	}
	if err != nil {
		return nil, fmt.Errorf("read the contexts in %s: %w; repair or remove the file", path, err)
	}
	return file, nil
}

// EditContexts applies edit to the stored contexts, one process at a time.
func EditContexts(edit func(*ContextFile) error) error {
	path, err := ContextsPath()
	if err != nil {
		return fmt.Errorf("find the directory for contexts: %w", err)
	}
	lock, err := LockFolderOf(path)
	if err != nil {
		return err
	}
	defer lock.Close()
	file, err := LoadContexts()
	if err != nil {
		return err
	}
	if err := edit(file); err != nil {
		return err
	}
	data, err := json.MarshalIndent(file, "", "  ")
	if err != nil {
		return err
	}
	return vfs.ReplaceFile(vfs.OS(), path, append(data, '\n'))
}

// LockFolderOf creates the folder of a file, and locks it until the result is closed.
func LockFolderOf(path string) (io.Closer, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return nil, err
	}
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(dir.Fd()), syscall.LOCK_EX); err != nil {
		return nil, errors.Join(&fs.PathError{Op: "lock", Path: dir.Name(), Err: err}, dir.Close())
	}
	return dir, nil
}

// WarnContextOverridden warns about each of the environment variables that is set, because they override the current context.
func WarnContextOverridden(c *output.Console, variables ...string) {
	for _, name := range variables {
		if os.Getenv(name) != "" {
			c.Warn("$" + name + " is set and overrides the current context")
		}
	}
}
