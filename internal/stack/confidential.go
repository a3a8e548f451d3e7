package stack

import (
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/observe/redact"
	"skep/store"
)

// confidentialValues returns what a plan must hide of a service's new and old spec. Plans end up in
// CI logs, and stack files often put one password into a variable, a command and a health check.
func confidentialValues(s *store.Snapshot, spec, old *api.ServiceSpec) redact.Values {
	values := redact.Of(s, spec.GetTask(), old.GetTask())
	values.Except(spec.GetAnnotations().GetName(), spec.GetTask().GetContainer().GetImage())
	return values
}

func hideInFields(changes []*skep.FieldChange, values redact.Values, showEnv bool) {
	for _, c := range changes {
		under := func(parents ...string) bool {
			return slices.ContainsFunc(parents, func(parent string) bool { return strings.HasPrefix(c.Path+".", parent+".") })
		}
		named := under("labels", "deploy.labels", "logging.options", "driver_opts")
		for _, text := range []*string{c.Old, c.New} {
			switch {
			case text == nil, under("environment") && showEnv:
			case under("environment"), named && redact.IsCredential(c.Path):
				*text = redact.Hidden
			case named, under("command", "entrypoint", "healthcheck.test", "volumes", "x-skep.health"):
				*text = values.Text(*text)
			}
		}
	}
}

func (r *request) hideInProblems(snapshot *store.Snapshot, problems []*skep.StackProblem) {
	if r.options.ShowEnv {
		return
	}
	var specs []*api.TaskSpec
	for _, s := range r.services {
		specs = append(specs, s.Spec.GetTask())
	}
	values := redact.Of(snapshot, specs...)
	for _, p := range problems {
		if message := values.Message(p.Message); message != p.Message {
			p.Message = message + "; add --show-env to see the whole error"
		}
	}
}
