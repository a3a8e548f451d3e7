package deployclient

import (
	"context"
	"fmt"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/project/compose"
	"skep/model/swarmname"
)

// Project is the result of [Client.Load]: a Compose project, or the files of a stack for 'docker stack deploy'.
type Project struct {
	*compose.Stack
	// Swarm has the facts about the stack of that name.
	Swarm *Facts
	// Sources is set for a Compose project.
	Sources Sources

	options LoadOptions
}

// LoadOptions say which files to read, and how.
type LoadOptions struct {
	// Load supplies Options.Swarm and Options.Networks.
	compose.Options
	// NodeID is the node on which the user wants a new project to run, or "".
	NodeID string
}

// IsCompose reports whether the files were read as 'docker compose' does.
func (p *Project) IsCompose() bool { return p.options.Compose }

// Load reads the files, and translates them into specs that fit what the swarm already has. The error for invalid
// files is a [compose.Error].
func (c *Client) Load(ctx context.Context, options LoadOptions) (*Project, error) {
	facts := c.Facts(ctx, "")
	networks := &swarmNetworks{ctx: ctx, client: c, facts: facts}
	var unreachable error
	var stored []*skep.ServiceMounts
	files := options.Options
	files.Networks = networks
	files.Swarm = func(name string) (swarm compose.Swarm) {
		facts.stack = name
		swarm, unreachable = c.describeSwarm(ctx, facts, options.NodeID)
		stored = swarm.Stored
		return swarm
	}
	stack, err := compose.Load(ctx, files)
	// Without the swarm's answers, a fault that was found in the files may be none.
	if unreachable != nil {
		return nil, unreachable
	}
	if networks.err != nil {
		return nil, networks.err
	}
	if err != nil {
		return nil, err
	}
	facts.stack = stack.Name
	if stack.Copied != nil && !c.IsRemote() {
		stack.Copied.NodeId, err = facts.localNode()
		if err != nil {
			return nil, err
		}
	}
	project := &Project{Stack: stack, Swarm: facts, options: options}
	if project.IsCompose() {
		project.Sources = findSources(ctx, stack.Dir, stored)
		for _, s := range stack.Services {
			s.Mounts.Source = project.Sources.next()
		}
	}
	return project, nil
}

// RefuseServiceAsName returns an error if the name of the stack seems to mean a service, as in "docker compose up web",
// and would start a second copy of the project. The leader cannot tell, because the project's own name is not sent.
func (c *Client) RefuseServiceAsName(ctx context.Context, p *Project) error {
	isRenamed := p.Project != "" && p.Project != p.Name
	if !p.IsCompose() || !isRenamed {
		return nil
	}
	declared := declaredNames(p.Stack)
	// isService accepts both "web" and "shop_web".
	isService := func(name string) bool {
		key := serviceKey(p.Project, name)
		return slices.Contains(declared, swarmname.OfService(p.Name, name)) || slices.Contains(declared, swarmname.OfService(p.Name, key))
	}
	if !isService(p.Name) {
		return nil
	}
	existing, err := c.services(ctx, p.Name)
	if err != nil {
		return err
	}
	if len(existing) > 0 {
		return nil
	}
	running, err := c.services(ctx, p.Project)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(running, func(s *api.Service) bool { return isService(s.GetSpec().GetAnnotations().GetName()) }) {
		return nil
	}
	return fmt.Errorf("%[1]s is a service of the project %[2]s, but the argument names a stack: this would start a second copy of the whole project\n"+
		"Nothing was changed. Leave out %[1]s: a deploy updates only the services that differ. "+
		"For a second stack of that name, set COMPOSE_PROJECT_NAME=%[1]s", p.Name, p.Project)
}

// declaredNames names all services of the files, also those that are left out.
func declaredNames(stack *compose.Stack) []string {
	names := slices.Clone(stack.Inactive)
	for _, s := range stack.Services {
		names = append(names, nameOf(s))
	}
	return names
}
