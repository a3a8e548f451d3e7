package servicecmd

import (
	"context"
	"errors"
	"fmt"
	"os"

	"skep/api"
	"skep/cli/command"
	"skep/internal/project/compose"
	"skep/model/swarmname"
)

// projectServiceFinder is a ServiceFinder that also accepts the keys in the files of the working directory's project.
// An argument that selects a service without the project keeps that meaning.
func projectServiceFinder(c *command.Connection, control api.ControlClient) command.Finder[*api.Service] {
	f := command.ServiceFinder(control)
	f.Short = func(ctx context.Context, name string) (*api.Service, bool, error) {
		found, err := command.ServiceFinder(control).Find(ctx, name)
		unresolved := command.ExitStatus(err) == command.ExitNotFound || errors.Is(err, command.ErrAmbiguous)
		isPrefix := err == nil && command.ServiceName(found) != name
		if !unresolved && !isPrefix {
			return found, true, err
		}
		own, listErr := projectService(ctx, control, name)
		switch {
		case listErr != nil:
			return nil, true, listErr
		case own == nil:
			return found, true, err
		case unresolved:
			return own, true, nil
		case own.Id != found.Id:
			fmt.Fprintf(c.Notices, "Warning: %q selects the service %q, whose name or ID begins with it; for this project's service, write %s\n",
				name, command.ServiceName(found), command.ServiceName(own))
		}
		return found, true, nil
	}
	return f
}

// projectService returns the deployed service with the given key in the working directory's project, or nil.
func projectService(ctx context.Context, control api.ControlClient, key string) (*api.Service, error) {
	project := compose.ProjectName(compose.Options{Env: os.Environ()})
	if project == "" {
		return nil, nil
	}
	services, err := command.StackServices(ctx, control, project)
	for _, s := range services {
		if command.ServiceName(s) == swarmname.OfService(project, key) {
			return s, nil
		}
	}
	return nil, err
}
