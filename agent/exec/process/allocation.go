package process

import (
	"errors"
	"os"
)

// release frees the resources that a task needs only while it runs.
func (h allocation) release() error {
	var errs []error
	if h.Files != "" {
		errs = append(errs, os.RemoveAll(h.Files))
	}
	return errors.Join(append(errs, removeCgroups(h.Cgroups))...)
}

// remove frees all resources, including the working directory.
func (h allocation) remove() error {
	if h.Work == "" {
		return h.release()
	}
	return errors.Join(h.release(), os.RemoveAll(h.Work))
}
