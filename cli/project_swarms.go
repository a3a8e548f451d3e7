package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"skep/api/skep"
	"skep/internal/access/remote"
	"skep/internal/stack/deploy/deployclient"
	"skep/internal/sys/escape"
)

// This file keeps a command from creating a second copy of a project because the wrong context is current.

// asRemembered returns a project as this computer remembers it.
func asRemembered(p *deployclient.Project) rememberedProject {
	folder, _ := filepath.Abs(filepath.Dir(cmp.Or(p.Files...)))
	if resolved, err := filepath.EvalSymlinks(folder); err == nil {
		folder = resolved
	}
	return rememberedProject{Folder: folder, Name: p.Name}
}

// swarmID returns the ID of the swarm, or "" if the server does not tell.
func (c *connection) swarmID(ctx context.Context) string {
	conn, err := c.dial()
	if err != nil {
		return ""
	}
	node, _ := skep.NewLocalClient(conn).Status(ctx, &skep.StatusRequest{})
	return node.GetClusterId()
}

// rememberDeploy records that the folder of a project deploys it to this swarm.
func (a *app) rememberDeploy(ctx context.Context, p *deployclient.Project) {
	if !p.IsCompose() || len(a.conn.target.servers) == 0 {
		return
	}
	if id := a.conn.swarmID(ctx); id != "" {
		editProjects(func(f *projectFile) { f.add(id, serverNames(a.conn.target.servers), asRemembered(p)) })
	}
}

// rememberRemoval records that this swarm no longer has a stack.
func (a *app) rememberRemoval(ctx context.Context, stack string) {
	if len(a.conn.target.servers) == 0 {
		return
	}
	if id := a.conn.swarmID(ctx); id != "" {
		editProjects(func(f *projectFile) { f.markRemoved(id, stack) })
	}
}

// wrongTarget says why a deploy seems to go to another swarm or project than the user means, and how to choose.
type wrongTarget struct{ problem, choices string }

func (w *wrongTarget) refusal() error {
	return errors.New(w.problem + "\nNothing was changed: " + w.choices)
}

func (a *app) refuseWrongSwarm(ctx context.Context, p *deployclient.Project) error {
	wrong, err := a.findWrongSwarm(ctx, p)
	if err != nil {
		return err
	}
	if wrong != nil {
		return wrong.refusal()
	}
	return nil
}

func (a *app) warnOfWrongSwarm(ctx context.Context, p *deployclient.Project) error {
	wrong, err := a.findWrongSwarm(ctx, p)
	if err != nil {
		return err
	}
	if wrong != nil {
		a.warn(wrong.problem + ", so 'up' is refused: " + wrong.choices)
	}
	return nil
}

// findWrongSwarm objects to a swarm that the user has not named, and in which a command would create a project although
// its folder has deployed it to the swarm of another context. Otherwise it returns nil.
func (a *app) findWrongSwarm(ctx context.Context, p *deployclient.Project) (*wrongTarget, error) {
	if !a.conn.target.implicit {
		return nil, nil
	}
	deployed, err := p.Swarm.Specs()
	if err != nil {
		return nil, err
	}
	if len(deployed) > 0 {
		return nil, nil
	}
	here := cmp.Or(a.conn.target.context, defaultContext)
	other, answered := a.contextWithProject(ctx, asRemembered(p), here)
	if other == "" {
		return nil, ctx.Err()
	}
	where := "the swarm of context " + other
	if !answered {
		where += ", which does not answer"
	}
	return &wrongTarget{
		problem: fmt.Sprintf("this folder has deployed project %s to %s, but the current context is %s", p.Name, where, here),
		choices: fmt.Sprintf("add '--context %s' to update the project there, or '--context %s' to create a second copy without its data",
			escape.Argument(other), escape.Argument(here)),
	}, nil
}

// contextWithProject returns another context whose swarm may still have the project from its folder, and whether that
// swarm has confirmed it. It returns "" if there is none, or if the folder has deployed the project here before.
func (a *app) contextWithProject(ctx context.Context, project rememberedProject, here string) (name string, answered bool) {
	remembered := loadProjects().swarmsOf(project)
	if len(remembered) == 0 {
		return "", false
	}
	id := a.conn.swarmID(ctx)
	if id == "" || slices.ContainsFunc(remembered, func(s *rememberedSwarm) bool { return s.ID == id }) {
		return "", false
	}
	var silent string
	for _, swarm := range remembered {
		if swarm.find(project).Removed {
			continue
		}
		for _, other := range contextsFor(swarm.Servers) {
			if other == here {
				continue
			}
			switch has, err := stillHas(ctx, other, swarm.ID, project.Name); {
			case err != nil:
				silent = cmp.Or(silent, other)
			case has:
				return other, true
			}
		}
	}
	return silent, false
}

// contextsFor returns the names of the contexts that have one of some servers.
func contextsFor(servers []string) (names []string) {
	file, err := loadContexts()
	if err != nil {
		return nil
	}
	for _, c := range append(file.Contexts, storedContext{Name: defaultContext}) {
		t, err := targetFlags{context: c.Name}.resolve(os.Getenv, loadContexts)
		if err == nil && slices.ContainsFunc(serverNames(t.servers), func(s string) bool { return slices.Contains(servers, s) }) {
			names = append(names, c.Name)
		}
	}
	return names
}

// stillHas asks whether a context still leads to a swarm, and that swarm still has a stack. The stack may have been
// removed from another machine, or the server may have been set up again.
func stillHas(ctx context.Context, contextName, swarmID, stack string) (has bool, _ error) {
	conn := &connection{flags: targetFlags{context: contextName}, command: ctx, notices: io.Discard, unattended: true}
	defer conn.release()
	err := conn.promptly(ctx, func(ctx context.Context) error {
		node, err := skep.NewLocalClient(conn.grpc).Status(ctx, &skep.StatusRequest{})
		switch {
		case err != nil:
			return err
		case node.GetClusterId() == "":
			return errors.New("its swarmd is locked or still starting")
		case node.GetClusterId() != swarmID:
			return nil
		}
		control, err := conn.control()
		if err != nil {
			return err
		}
		services, err := stackServices(ctx, control, stack)
		has = len(services) > 0
		return err
	})
	return has, err
}

func serverNames(servers []remote.Server) (names []string) {
	for _, s := range servers {
		name := s.String()
		if s.IsLocal() {
			name, _ = filepath.Abs(name)
		}
		names = append(names, name)
	}
	return names
}
