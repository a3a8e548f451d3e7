package deployclient

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/copiedfiles"
	"skep/internal/data/imagevolume"
	"skep/internal/project/compose"
	"skep/model"
)

// Selection is the result of [Client.Select]. Its stack has only the services that the deploy writes, and names the
// others in Inactive.
type Selection struct {
	Project
	// OneShots names the jobs that must not run again, although the service that waits for them may be left out.
	OneShots []string

	scope Scope
	// idle is set if the service gets no tasks of its own.
	idle bool
	// renewal is that of a skep.StackService. The plan and the deploy must have the same one.
	renewal string
}

// Scope says what a deploy may change beyond the differences in its services, and what its plan may show.
type Scope struct {
	// Recreate replaces the tasks of the named services, or of all if none is named.
	Recreate bool
	// RenewVolumes is like Recreate, and gives those services new image volumes.
	RenewVolumes bool
	// Prune removes the services that the files lack.
	Prune bool
	// PreserveScale keeps the current numbers of replicas.
	PreserveScale bool
	// ShowEnv lets the plan show the values of environment variables.
	ShowEnv bool
}

// Select reduces a project to the services that were named for [Client.Load], and what they need. The whole project
// has been read, so they have the same specs as in a deploy of all.
func (c *Client) Select(p *Project, scope Scope) (*Selection, error) {
	s := &Selection{Project: *p, scope: scope}
	if len(p.Targets) > 0 {
		s.Stack = selectedStack(p)
		s.OneShots = slices.Sorted(maps.Keys(awaitedToComplete(p.Services)))
	}
	if scope.RenewVolumes {
		s.renewal = time.Now().UTC().Format(imagevolume.RenewalLayout)
	}
	if !scope.Recreate && !scope.RenewVolumes {
		return s, nil
	}
	deployed, err := p.Swarm.Specs()
	if err != nil {
		return nil, err
	}
	return s.withServices(recreated(s.Stack, deployed)), nil
}

// withServices returns a copy of s that has other services.
func (s *Selection) withServices(services []compose.Service) *Selection {
	stack := *s.Stack
	stack.Services = services
	changed := *s
	changed.Stack = &stack
	return &changed
}

func selectedStack(p *Project) *compose.Stack {
	selected := p.Targets
	if !p.options.NoDeps {
		selected = TargetsWithDependencies(p.Stack)
	}
	stack := *p.Stack
	stack.Services = nil
	stack.Inactive = slices.Clone(p.Inactive)
	secrets, configs := map[string]bool{}, map[string]bool{}
	for _, s := range p.Services {
		if !slices.Contains(selected, nameOf(s)) {
			stack.Inactive = append(stack.Inactive, nameOf(s))
			continue
		}
		stack.Services = append(stack.Services, s)
		for _, used := range s.Spec.Task.GetContainer().GetSecrets() {
			secrets[used.SecretName] = true
		}
		for _, used := range s.Spec.Task.GetContainer().GetConfigs() {
			configs[used.ConfigName] = true
		}
	}
	stack.Secrets = slices.DeleteFunc(slices.Clone(p.Secrets), func(s compose.Secret) bool { return !secrets[s.Spec.Annotations.Name] })
	stack.Configs = slices.DeleteFunc(slices.Clone(p.Configs), func(c compose.Config) bool { return !configs[c.Spec.Annotations.Name] })
	stack.Copied = copiedFiles(p, secrets)
	return &stack
}

// copiedFiles describes the copies that the swarm has after a deploy that sends only some secrets.
func copiedFiles(p *Project, sentSecrets map[string]bool) *skep.ProjectFiles {
	deployed := copiedfiles.Origin(p.Swarm.StoredDeploys()).GetOptions().GetFiles()
	files := proto.CloneOf(p.Copied)
	for _, c := range files.GetCopies() {
		if c.Secret && !sentSecrets[c.Name] { // the swarm keeps the older copy
			c.ModifiedAt = copiedfiles.Find(deployed, c.Name, true).GetModifiedAt()
		}
	}
	return files
}

// recreated returns the services, of which those that are named and deployed ask for new tasks.
func recreated(stack *compose.Stack, deployed map[string]*api.ServiceSpec) []compose.Service {
	services := cloneServices(stack.Services)
	for _, s := range services {
		old := deployed[nameOf(s)]
		if old == nil || model.Job(s.Spec) {
			continue
		}
		if isNamed(stack, s) {
			s.Spec.Task.ForceUpdate = old.GetTask().GetForceUpdate() + 1
		}
	}
	return services
}

// isNamed reports whether the user has named a service, or none.
func isNamed(stack *compose.Stack, s compose.Service) bool {
	return len(stack.Targets) == 0 || slices.Contains(stack.Targets, nameOf(s))
}

// CheckRecreation fails if the user has asked to recreate a job.
func (s *Selection) CheckRecreation() error {
	if !s.scope.Recreate {
		return nil
	}
	for _, service := range s.Services {
		if model.Job(service.Spec) && slices.Contains(s.Targets, nameOf(service)) {
			return errors.New("--force-recreate does not apply to a job; to run it again, use 'swarmctl job run " + nameOf(service) + "'")
		}
	}
	return nil
}

// Idle returns the selection of one service without its replicas and ports. Its spec then serves only one-off tasks.
func (s *Selection) Idle() (*Selection, error) {
	idle := s.withServices(cloneServices(s.Services))
	idle.idle = true
	service := &idle.Services[0]
	if service.Spec.GetReplicated() == nil {
		return nil, fmt.Errorf("a job or global service cannot be deployed without tasks; use 'swarmctl up %s'", s.options.Targets[0])
	}
	service.Spec.GetReplicated().Replicas = 0
	if service.Spec.Endpoint == nil {
		service.Spec.Endpoint = &api.EndpointSpec{}
	}
	service.Spec.Endpoint.Ports = nil
	service.Loopback = nil
	return idle, nil
}
