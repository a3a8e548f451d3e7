package cli

import (
	"errors"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/compose"
	stackobject "skep/internal/stack/object"
	"skep/internal/volumes/copies"
	"skep/internal/workload/depends"
	"skep/model"
)

// selectServices reduces a project to the named services and what they need. The whole project has been read, so
// they have the same specs as in a deploy of all.
func (r *stackRequest) selectServices() {
	if len(r.Targets) == 0 {
		return
	}
	order := depends.Graph{}
	for _, s := range r.files().Services {
		name := s.Spec.Annotations.Name
		if !r.flags.noDeps {
			order[name] = s.DependsOn
		}
		if s.AwaitedToComplete {
			r.oneShots = append(r.oneShots, name)
		}
	}
	selected, all := order.WithDependencies(r.Targets), r.Services
	secrets, configs := map[string]bool{}, map[string]bool{}
	r.Services = nil
	for _, s := range all {
		if name := s.Spec.Annotations.Name; !slices.Contains(selected, name) {
			r.Inactive = append(r.Inactive, name)
			continue
		}
		r.Services = append(r.Services, s)
		for _, used := range s.Spec.Task.GetContainer().GetSecrets() {
			secrets[used.SecretName] = true
		}
		for _, used := range s.Spec.Task.GetContainer().GetConfigs() {
			configs[used.ConfigName] = true
		}
	}
	r.Secrets = slices.DeleteFunc(r.Secrets, func(s compose.Secret) bool { return !secrets[s.Spec.Annotations.Name] })
	r.Configs = slices.DeleteFunc(r.Configs, func(c compose.Config) bool { return !configs[c.Spec.Annotations.Name] })
	deployed := copies.Origin(r.facts.storedDeploys()).GetOptions().GetFiles()
	for _, c := range r.Copied.GetCopies() {
		if c.Secret && !secrets[c.Name] { // the swarm keeps the older copy
			c.ModifiedAt = copies.Find(deployed, c.Name, true).GetModifiedAt()
		}
	}
}

// markRecreation asks for new tasks for the deployed services that --force-recreate concerns.
func (r *stackRequest) markRecreation(deployed map[string]*api.ServiceSpec) {
	for _, s := range r.Services {
		name := s.Spec.Annotations.Name
		named := len(r.Targets) == 0 || slices.Contains(r.Targets, name)
		if old := deployed[name]; named && old != nil && !model.Job(s.Spec) {
			s.Spec.Task.ForceUpdate = old.GetTask().GetForceUpdate() + 1
		}
	}
}

// checkRecreation fails if --force-recreate names a job.
func (r *stackRequest) checkRecreation() error {
	for _, s := range r.Services {
		name := s.Spec.Annotations.Name
		if r.flags.recreate && model.Job(s.Spec) && slices.Contains(r.Targets, name) {
			return errors.New("--force-recreate does not apply to a job; to run it again, use 'swarmctl job run " + name + "'")
		}
	}
	return nil
}

// adaptNotes words the notes on the services that are left out for up and plan.
func (r *stackRequest) adaptNotes(plan *skep.StackPlan) {
	for _, c := range plan.Changes {
		if len(r.Targets) > 0 {
			c.Warnings = slices.DeleteFunc(c.Warnings, func(note string) bool { return note == stackobject.UnselectedNote })
		}
		namedJob := slices.Contains(r.Targets, c.Name) && slices.Contains(r.oneShots, c.Name)
		if namedJob && c.Action == skep.StackChange_NONE {
			plan.Caveats = append(plan.Caveats, "the job runs again only with 'swarmctl job run "+c.Name+"'")
		}
		if i := slices.Index(c.Warnings, stackobject.OrphanNote); i >= 0 {
			c.Warnings = slices.Delete(c.Warnings, i, i+1)
			stackobject.AddNeutral(c, strings.Replace(stackobject.OrphanNote, "--prune", "--remove-orphans", 1))
		}
	}
}
