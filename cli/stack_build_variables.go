package cli

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api/skep"
	"skep/internal/stack/compose"
	"skep/internal/stack/deploy"
	"skep/model/swarmname"
)

// This file finds the build arguments that would lose a value. The leader cannot, because it gets only the built image.

// checkBuildVariables warns of what the builds do not get, and returns the losses that refuse a deploy. It also decides
// what the deploy stores for the next one.
func (a *app) checkBuildVariables(r *stackRequest) (losses []*skep.StackLoss, _ error) {
	if !r.flags.compose {
		return nil, nil
	}
	deploys, err := r.facts.deploys()
	unanswered := err != nil && status.Code(err) != codes.Unimplemented // Docker's leader has no records
	if unanswered && slices.ContainsFunc(r.buildSections(), func(b *compose.Build) bool { return len(b.Unset) > 0 }) {
		return nil, err
	}
	previous := previousBuildVariables(deploys)
	r.buildVariables = slices.Clone(previous)
	for _, b := range r.buildSections() {
		a.printFileWarnings(r.notes.newWarnings(b.Omitted), firstFew)
		r.buildVariables = slices.DeleteFunc(r.buildVariables, func(entry string) bool { return strings.HasPrefix(entry, b.Service+" ") })
		for _, name := range b.Variables {
			r.buildVariables = append(r.buildVariables, buildVariable(b, name))
		}
		for _, name := range b.Unset {
			if !slices.Contains(previous, buildVariable(b, name)) {
				continue
			}
			service, lost := swarmname.OfService(r.Name, b.Service), "its build would lose the value of "+name+", which is unset or incomplete here"
			if slices.Contains(r.flags.acceptedLosses, name) {
				a.warn(fmt.Sprintf("service %s: accepted loss: %s", service, lost))
				continue
			}
			message := lost + ", as in a clone without .env; set it in .env or the environment"
			losses = append(losses, &skep.StackLoss{Name: name, Service: service, Message: message})
		}
	}
	return losses, nil
}

// buildVariable returns an entry of DeployOptions.BuildVariables.
func buildVariable(b *compose.Build, name string) string {
	return b.Service + " " + deploy.VariableHash(name)
}

// previousBuildVariables returns the entries of the last successful deploy, and of later ones, whose images may run too.
func previousBuildVariables(deploys []*skep.StackDeploy) (entries []string) {
	for _, d := range slices.Backward(deploys) {
		if d.Operation != skep.StackDeploy_DEPLOY || d.Rollback {
			continue
		}
		entries = append(entries, d.GetOptions().GetBuildVariables()...)
		if d.Outcome == skep.StackDeploy_SUCCEEDED {
			break
		}
	}
	slices.Sort(entries)
	return slices.Compact(entries)
}

// buildSections returns the build of each service that a deploy builds, and the builds that those need.
func (r *stackRequest) buildSections() (sections []*compose.Build) {
	var add func(*compose.Build)
	add = func(b *compose.Build) {
		if b == nil || slices.Contains(sections, b) {
			return
		}
		sections = append(sections, b)
		for _, base := range b.After {
			add(base)
		}
	}
	for _, b := range r.builds() {
		for _, s := range b.users {
			add(s.Build)
		}
	}
	return sections
}
