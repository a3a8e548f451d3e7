package oneoff

import (
	"cmp"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/model"
)

// Overrides reports whether a request replaces the entrypoint, user or directory, which only a held job can do.
func Overrides(r *skep.CreateHeldJobRequest) bool {
	return len(r.GetEntrypoint()) > 0 || r.GetUser() != "" || r.GetWorkdir() != ""
}

// override gives a job's task the entrypoint, user and directory of a request. The guard checks the result like any other spec.
func override(task *api.TaskSpec, r *skep.CreateHeldJobRequest) error {
	entrypoint := r.GetEntrypoint()
	if c := task.GetContainer(); c != nil {
		if len(entrypoint) > 0 {
			c.Command, c.Args = entrypoint, r.GetArgv()
		}
		c.User = cmp.Or(r.GetUser(), c.GetUser())
		c.Dir = cmp.Or(r.GetWorkdir(), c.GetDir())
		return nil
	}
	p, err := model.Process(task)
	if p == nil {
		return err
	}
	if len(entrypoint) > 0 {
		p.Command, p.Args = entrypoint[0], slices.Concat(entrypoint[1:], r.GetArgv())
	}
	p.User = cmp.Or(r.GetUser(), p.GetUser())
	p.Directory = cmp.Or(r.GetWorkdir(), p.GetDirectory())
	return task.GetGeneric().GetPayload().MarshalFrom(p)
}
