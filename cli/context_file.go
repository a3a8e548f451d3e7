package cli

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

	"skep/internal/sys/vfs"
)

// defaultContext stands for the default sockets. It is not stored.
const defaultContext = "default"

// contextFile holds the user's contexts.
type contextFile struct {
	Current  string          `json:"current,omitempty"`
	Contexts []storedContext `json:"contexts"`
}

type storedContext struct {
	Name     string   `json:"name"`
	Servers  []string `json:"servers"`
	CertPath string   `json:"cert_path,omitempty"`
}

func (f *contextFile) find(name string) (storedContext, error) {
	if i := slices.IndexFunc(f.Contexts, func(c storedContext) bool { return c.Name == name }); i >= 0 {
		return f.Contexts[i], nil
	}
	return storedContext{}, exitf(ExitNotFound, "context %q not found; 'swarmctl context ls' lists them", name)
}

func contextsPath() (string, error) {
	dir, err := os.UserConfigDir()
	return filepath.Join(dir, "swarmctl", "contexts.json"), err
}

// loadContexts reads the contexts. A user without a home directory has none, and neither has one who
// cannot enter it, as after "sudo -u".
func loadContexts() (*contextFile, error) {
	file := &contextFile{}
	path, err := contextsPath()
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

// editContexts applies edit to the stored contexts, one process at a time.
func editContexts(edit func(*contextFile) error) error {
	path, err := contextsPath()
	if err != nil {
		return fmt.Errorf("find the directory for contexts: %w", err)
	}
	lock, err := lockFolderOf(path)
	if err != nil {
		return err
	}
	defer lock.Close()
	file, err := loadContexts()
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

// lockFolderOf creates the folder of a file, and locks it until the result is closed.
func lockFolderOf(path string) (io.Closer, error) {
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
