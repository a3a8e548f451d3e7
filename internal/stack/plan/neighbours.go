package plan

import (
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/internal/access/rights"
	"skep/internal/data/anonymous"
	"skep/internal/sites/site"
	"skep/internal/stack/apply"
	"skep/internal/stack/lookup"
	"skep/internal/stack/remark"
	"skep/internal/state"
	"skep/store"
)

// This file warns of a deployment that collides with another project.

// warnOfNeighbours adds its warnings to the changes of a valid plan.
func warnOfNeighbours(r *apply.Request, p *Prediction) {
	if r.Options.Rollback || HasFaults(p.Plan) {
		return
	}
	changes := serviceChanges(p.Plan.Changes)
	if stranger, warning := otherProject(r, p.Before); warning != "" {
		remark.AddWarnings(changes[stranger], remark.OtherProject, warning)
	}
}

func repositoryOf(spec *api.ServiceSpec) string {
	return state.RepositoryOf(spec.GetTask().GetContainer().GetImage())
}

func changesShipping(old, spec *api.ServiceSpec) bool {
	return state.UsesShippedImage(old.GetTask()) != state.UsesShippedImage(spec.GetTask())
}

// otherProject returns a warning, and the declared service to attach it to, if the deployed stack seems to be another
// project with the same name. That is so if at least half of the deployed services have images that the Compose files
// lack, and the Compose files have an image that is not deployed.
func otherProject(r *apply.Request, before *store.Snapshot) (service, warning string) {
	deployed := slices.DeleteFunc(lookup.ServicesOf(before, r.Options.Name), func(v *api.Service) bool {
		return slices.Contains(r.Options.InactiveServices, store.NameOf(v))
	})
	running, wanted := map[string]bool{}, map[string]bool{}
	anyRenamed := false
	for _, spec := range r.Specs() {
		wanted[repositoryOf(spec)] = true
		// Shipping an image changes its repository. If a service starts or stops using a shipped image, treat its old and
		// new repositories as the same.
		if old, exists := before.Services.Named(spec.Annotations.Name); exists && changesShipping(old.Spec, spec) {
			wanted[repositoryOf(old.Spec)] = true
			running[repositoryOf(spec)] = true
			anyRenamed = true
		}
	}
	var foreign []string
	for _, v := range deployed {
		running[repositoryOf(v.Spec)] = true
		if !wanted[repositoryOf(v.Spec)] {
			foreign = append(foreign, store.NameOf(v))
		}
	}
	stranger := slices.IndexFunc(r.Specs(), func(spec *api.ServiceSpec) bool { return !running[repositoryOf(spec)] })
	onlyNewImage := !anyRenamed && len(foreign) == 1 && r.Declares(store.KindService, foreign[0]) && len(deployed) == len(r.Services)
	if stranger < 0 || len(foreign) == 0 || 2*len(foreign) < len(deployed) || onlyNewImage {
		return "", ""
	}
	slices.Sort(foreign)
	return r.Services[stranger].Spec.Annotations.Name, fmt.Sprintf("these files look like another project than the one "+
		"that runs as %s, with %s, and the two would share services and volumes of the same name; if so, give this stack another name",
		r.Options.Name, abridged(foreign))
}

// noteTwinStack tells the first deploy of a project that another stack has the same services, as it does after the
// project's folder was renamed.
func noteTwinStack(caller *rights.Caller, r *apply.Request, p *Prediction) {
	isFirst := len(lookup.ServicesOf(p.Before, r.Options.Name)) == 0 && !r.Options.Rollback
	if !isFirst || !slices.ContainsFunc(r.Specs(), state.IsProject) {
		return
	}
	var twins []string
	seen := map[string]bool{"": true}
	for v := range p.Before.Services.All() {
		subject := rights.SubjectOf(v)
		if !seen[subject.Stack] && caller.Sees(subject) && hasServicesOf(p.Before, subject.Stack, r) {
			twins = append(twins, subject.Stack)
		}
		seen[subject.Stack] = true
	}
	if len(twins) == 0 {
		return
	}
	slices.Sort(twins)
	name := twins[0]
	if len(twins) > 1 {
		name = "STACK"
	}
	if HasFaults(p.Plan) {
		explainPortsOfTwin(r, p, twins[0])
		return
	}
	first := serviceChanges(p.Plan.Changes)[r.Services[0].Spec.Annotations.Name]
	remark.Add(first, remark.Remark{
		Code: remark.TwinStack, Severity: remark.Note,
		Text: fmt.Sprintf("the same services already run as the stack %s, and %s is a new stack with its own volumes", abridged(twins), r.Options.Name),
		Next: "if you renamed the project's folder, put 'name: " + name + "' at the top of the Compose file",
	})
	what := "a second stack beside " + abridged(twins)
	if slices.ContainsFunc(r.Specs(), func(spec *api.ServiceSpec) bool { return hasOwnVolume(r.Options.Name, spec) }) {
		what = "a new stack, whose volumes have none of the data of " + abridged(twins)
	}
	remark.AddToStack(p.Plan, remark.Remark{
		Code: remark.TwinStack, Severity: remark.Caveat,
		Text: fmt.Sprintf("%s is %s: if you only renamed the project or its folder, "+
			"run 'swarmctl stack rm %[1]s', and put 'name: %[3]s' at the top of the Compose file", r.Options.Name, what, name),
	})
}

// explainPortsOfTwin adds the advice to keep the project's old name to the first problem of a service whose counterpart in
// the twin stack has ports. A twin is a stack with the same services (see noteTwinStack). The problem alone advises
// another port. With that port, a renamed project would start on empty volumes, and would no longer be recognized as a
// twin.
func explainPortsOfTwin(r *apply.Request, p *Prediction, twin string) {
	for _, problem := range p.Plan.Problems {
		other, exists := p.Before.Services.Named(twin + strings.TrimPrefix(problem.Name, r.Options.Name))
		if problem.Kind == store.KindService.String() && exists && len(bindingsOf(other.Spec)) > 0 {
			problem.Message += fmt.Sprintf("; but if you only renamed the project or its folder, put 'name: %s' at the top of "+
				"the Compose file instead, because %s would be a new stack with its own volumes", twin, r.Options.Name)
			return
		}
	}
}

// hasOwnVolume reports whether a service mounts a volume that is named after its stack.
func hasOwnVolume(stack string, spec *api.ServiceSpec) bool {
	return slices.ContainsFunc(lookup.MountsOf(spec.GetTask()), func(m *api.Mount) bool {
		return m.Type == api.Mount_VOLUME && strings.HasPrefix(m.Source, stack+"_")
	})
}

// hasServicesOf reports whether a stack has every service of r, with some version of the same image and the same
// settings.
func hasServicesOf(s *store.Snapshot, stack string, r *apply.Request) bool {
	for _, spec := range r.Specs() {
		other, exists := s.Services.Named(stack + strings.TrimPrefix(spec.Annotations.Name, r.Options.Name))
		if !exists || !lookup.Belongs(other.Spec.Annotations, stack) {
			return false
		}
		bothBuilt := state.UsesShippedImage(spec.Task) && state.UsesShippedImage(other.Spec.Task) // named after their stacks
		if !bothBuilt && repositoryOf(spec) != repositoryOf(other.Spec) {
			return false
		}
		if !hasSettingsOf(other.Spec, spec) {
			return false
		}
	}
	return true
}

// hasSettingsOf compares what tells two uses of an image apart. A deployed service may have gained mounts.
func hasSettingsOf(deployed, spec *api.ServiceSpec) bool {
	a, b := deployed.GetTask().GetContainer(), spec.GetTask().GetContainer()
	sameProgram := slices.Equal(a.GetArgs(), b.GetArgs()) && slices.Equal(a.GetEnv(), b.GetEnv())
	sameAddresses := slices.Equal(site.Hosts(deployed), site.Hosts(spec)) && slices.Equal(publishedPorts(deployed), publishedPorts(spec))
	lacksVolume := slices.ContainsFunc(b.GetMounts(), func(m *api.Mount) bool {
		return m.Type == api.Mount_VOLUME && anonymous.MountAt(deployed.GetTask(), m.Target) == nil
	})
	return sameProgram && sameAddresses && !lacksVolume
}

func publishedPorts(spec *api.ServiceSpec) (ports []uint32) {
	for _, p := range spec.GetEndpoint().GetPorts() {
		ports = append(ports, p.PublishedPort)
	}
	slices.Sort(ports)
	return ports
}

// abridged lists the first names and counts the rest.
func abridged(names []string) string {
	const shown = 5
	if len(names) <= shown {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
}
