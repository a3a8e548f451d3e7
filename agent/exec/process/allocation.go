package process

import (
	"cmp"
	"errors"
	"os"

	"skep/api/skep"
)

// user resolves the user that the task runs as.
func (a allocation) user(spec *skep.ProcessSpec) (taskUser, error) {
	return lookupTaskUser(cmp.Or(spec.GetUser(), a.DefaultUser))
}

// release frees the resources that a task needs only while it runs.
func (a allocation) release() error {
	var errs []error
	if a.Files != "" {
		errs = append(errs, os.RemoveAll(a.Files))
	}
	return errors.Join(append(errs, removeCgroups(a.Cgroups))...)
}

// remove frees all resources, including the working directory.
func (a allocation) remove() error {
	if a.Work == "" {
		return a.release()
	}
	return errors.Join(a.release(), os.RemoveAll(a.Work))
}
