package engines

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// freezer holds the state of each container under cgroup v1, where a frozen process outlives SIGKILL until it is thawed.
const freezer = "/sys/fs/cgroup/freezer/docker"

// thaw lets the paused containers of a killed engine exit. They would keep its host's namespaces forever.
func (e *Engine) thaw() error {
	containers, err := os.ReadDir(filepath.Join(e.dir, "data", "containers"))
	errs := []error{ignoreMissing(err)}
	for _, container := range containers {
		err := os.WriteFile(filepath.Join(freezer, container.Name(), "freezer.state"), []byte("THAWED"), 0)
		errs = append(errs, ignoreMissing(err)) // only a running container has a cgroup
	}
	return errors.Join(errs...)
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
