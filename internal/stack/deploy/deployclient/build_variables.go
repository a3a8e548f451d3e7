package deployclient

import (
	"fmt"
	"slices"
	"strings"

	"skep/api/skep"
	"skep/internal/project/compose"
	"skep/internal/stack/deploy"
	"skep/model/swarmname"
)

// This file finds the build arguments that would lose a value. The leader cannot, because it gets only the built image.

// LossError refuses a deploy before its builds, which would lose values that the user has not accepted to lose.
type LossError struct {
	Stack  string
	Losses []*skep.StackLoss
}

func (e *LossError) Error() string {
	return fmt.Sprintf("service %s: %s", e.Losses[0].Service, e.Losses[0].Message)
}

// buildVariables is the result of comparing the variables of the builds with those of earlier deploys.
type buildVariables struct {
	// stored is what the deploy stores for the next one.
	stored []string
	// losses refuse a deploy.
	losses []*skep.StackLoss
}

// checkBuildVariables also warns of what the builds do not get.
func (s imageStep) checkBuildVariables(builds []build) (buildVariables, error) {
	if !s.stack.IsCompose() {
		return buildVariables{}, nil
	}
	sections := buildSections(builds)
	deploys, err := s.stack.Swarm.deploys()
	isUnanswered := err != nil && !isUnimplemented(err) // Docker's leader has no records
	if isUnanswered && slices.ContainsFunc(sections, func(b *compose.Build) bool { return len(b.Unset) > 0 }) {
		return buildVariables{}, err
	}
	previous := previousBuildVariables(deploys)
	result := buildVariables{stored: slices.Clone(previous)}
	for _, b := range sections {
		s.Report.WarnOfFiles(b.Omitted)
		result.stored = slices.DeleteFunc(result.stored, func(entry string) bool { return strings.HasPrefix(entry, b.Service+" ") })
		for _, name := range b.Variables {
			result.stored = append(result.stored, buildVariable(b, name))
		}
		result.losses = append(result.losses, s.lossesOf(b, previous)...)
	}
	return result, nil
}

// lossesOf returns the variables that a build has had and now lacks, except for those whose loss the user accepts.
func (s imageStep) lossesOf(b *compose.Build, previous []string) (losses []*skep.StackLoss) {
	service := swarmname.OfService(s.stack.Name, b.Service)
	for _, name := range b.Unset {
		if !slices.Contains(previous, buildVariable(b, name)) {
			continue
		}
		lost := "its build would lose the value of " + name + ", which is unset or incomplete here"
		if slices.Contains(s.stack.options.AcceptedLosses, name) {
			s.warnOfAcceptedLoss(service, lost)
			continue
		}
		message := lost + ", as in a clone without .env; set it in .env or the environment"
		losses = append(losses, &skep.StackLoss{Name: name, Service: service, Message: message})
	}
	return losses
}

// buildVariable returns an entry of DeployOptions.BuildVariables.
func buildVariable(b *compose.Build, name string) string {
	return b.Service + " " + deploy.VariableHash(name)
}

// previousBuildVariables returns the entries of the last successful deploy, and of later ones, whose images may run too.
func previousBuildVariables(deploys []*skep.StackDeploy) []string {
	var entries []string
	for _, d := range slices.Backward(deploys) {
		if d.Operation != skep.StackDeploy_DEPLOY || d.Rollback {
			continue
		}
		entries = append(entries, d.GetOptions().GetBuildVariables()...)
		if d.Outcome == skep.StackDeploy_SUCCEEDED {
			break
		}
	}
	return distinct(entries)
}

// buildSections returns the build section of each user of the builds, and the builds that those need.
func buildSections(builds []build) (sections []*compose.Build) {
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
	for _, b := range builds {
		for _, s := range b.users {
			add(s.Build)
		}
	}
	return sections
}
