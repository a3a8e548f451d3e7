package oneoff

import (
	"cmp"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/model"
)

// Overrides reports whether a request replaces the entrypoint or the user, which only a held job can do.
func Overrides(r *skep.CreateHeldJobRequest) bool {
	return len(r.GetEntrypoint()) > 0 || r.GetUser() != ""
}

// override gives a job's task the entrypoint and user of a request. The guard checks the result like any other spec.
func override(task *api.TaskSpec, r *skep.CreateHeldJobRequest) error {
	entrypoint := r.GetEntrypoint()
	if c := task.GetContainer(); c != nil {
		if len(entrypoint) > 0 {
			c.Command, c.Args = entrypoint, r.GetArgv()
		}
		c.User = cmp.Or(r.GetUser(), c.GetUser())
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
	return task.GetGeneric().GetPayload().MarshalFrom(p)
}
