package plugin

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/distribution/reference"

	"skep/model"
)

const suffix = ".sock"

// Dir is a directory of plugin sockets. The empty Dir has no plugins.
type Dir string

// Names returns the sorted names of the plugins that have a socket or a symlink to one.
func (d Dir) Names() ([]string, error) {
	if d == "" {
		return nil, nil
	}
	entries, err := os.ReadDir(string(d))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var names []string
	for _, e := range entries {
		name, ok := strings.CutSuffix(e.Name(), suffix)
		if !ok || name == "" {
			continue
		}
		if result, err := os.Stat(filepath.Join(string(d), e.Name())); err == nil && result.Mode()&fs.ModeSocket != 0 {
			names = append(names, name)
		}
	}
	return names, err
}

// Socket returns the socket path of a plugin. The error has kind Invalid for a malformed name and
// Precondition if the plugin is not found.
func (d Dir) Socket(name string) (string, error) {
	if d == "" {
		return "", model.Errorf(model.Precondition, "plugin %.80q not found: plugins are disabled on this node; start swarmd with --plugin-dir", name)
	}
	if _, err := reference.ParseNormalizedNamed(name); err == nil && strings.Contains(name, "/") {
		return "", model.Errorf(model.Precondition,
			"plugin %s not found: managed plugins need a local Docker Engine; start swarmd with --engine", name)
	}
	if name == "" || name != filepath.Base(name) || strings.HasPrefix(name, ".") {
		return "", model.Errorf(model.Invalid, "invalid plugin name %.80q: expected the NAME of a socket NAME%s in %s",
			name, suffix, d)
	}
	socket := filepath.Join(string(d), name+suffix)
	if _, err := os.Stat(socket); err != nil {
		if untagged, ok := strings.CutSuffix(name, ":latest"); ok {
			return d.Socket(untagged)
		}
		return "", model.Errorf(model.Precondition, "plugin %s not found: no socket at %s; start it on this node and on all managers", name, socket)
	}
	return socket, nil
}
