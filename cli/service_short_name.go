package cli

import (
	"context"
	"errors"
	"fmt"
	"os"

	"skep/api"
	"skep/internal/project/compose"
	"skep/model/swarmname"
)

// projectServiceFinder is a serviceFinder that also accepts the keys in the files of the working directory's project.
// An argument that selects a service without the project keeps that meaning.
func (c *connection) projectServiceFinder(control api.ControlClient) finder[*api.Service] {
	f := serviceFinder(control)
	f.short = func(ctx context.Context, name string) (*api.Service, bool, error) {
		found, err := serviceFinder(control).find(ctx, name)
		unresolved := ExitStatus(err) == ExitNotFound || errors.Is(err, errAmbiguous)
		isPrefix := err == nil && serviceName(found) != name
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
			fmt.Fprintf(c.notices, "Warning: %q selects the service %q, whose name or ID begins with it; for this project's service, write %s\n",
				name, serviceName(found), serviceName(own))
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
	services, err := stackServices(ctx, control, project)
	for _, s := range services {
		if serviceName(s) == swarmname.OfService(project, key) {
			return s, nil
		}
	}
	return nil, err
}
