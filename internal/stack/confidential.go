package stack

import (
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/observe/redact"
	"skep/store"
)

// Plans end up in CI logs, and stack files often put one password into a variable, a command and a
// health check. Unlike the dashboard, a plan hides other variables only in the environment: a port
// or a domain name must stay readable elsewhere.

// confidentialValues returns the secrets of the specs and the variables that hold credentials.
func confidentialValues(s *store.Snapshot, specs ...*api.ServiceSpec) redact.Values {
	values := redact.Values{}
	for _, spec := range specs {
		values.AddSecrets(s, spec.GetTask())
		values.AddVariables(spec.GetTask(), redact.IsCredential)
	}
	values.Except(specs[0].GetAnnotations().GetName(), specs[0].GetTask().GetContainer().GetImage())
	return values
}

func (r *request) hideInFields(changes []*skep.FieldChange, values redact.Values) {
	for _, c := range changes {
		under := func(parents ...string) bool {
			return slices.ContainsFunc(parents, func(parent string) bool { return strings.HasPrefix(c.Path+".", parent+".") })
		}
		named := under("labels", "deploy.labels", "logging.options")
		for _, text := range []*string{c.Old, c.New} {
			switch {
			case text == nil, under("environment") && r.options.ShowEnv:
			case under("environment"), named && redact.IsCredential(c.Path):
				*text = redact.Hidden
			case named, under("command", "entrypoint", "healthcheck.test", "volumes", "x-skep.health"):
				*text = values.Text(*text)
			}
		}
	}
}

func (r *request) hideInProblems(problems []*skep.StackProblem) {
	if r.options.ShowEnv {
		return
	}
	values := redact.Values{}
	for _, s := range r.services {
		values.AddVariables(s.Spec.GetTask(), redact.IsCredential)
	}
	for _, p := range problems {
		if message := values.Message(p.Message); message != p.Message {
			p.Message = message + "; add --show-env to see the whole error"
		}
	}
}
