package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/model/swarmname"
)

// refuseServiceAsName returns an error if the argument STACK seems to mean a service, as in "docker compose up web",
// and would start a second copy of the project. Only swarmctl can tell, because the project's own name is not sent.
func (r *stackRequest) refuseServiceAsName(ctx context.Context) error {
	if r.flags.everyday { // -p is no slip
		return nil
	}
	if !r.flags.compose || r.Project == "" || r.Project == r.Name {
		return nil
	}
	declared := slices.Clone(r.Inactive)
	for _, s := range r.Services {
		declared = append(declared, s.Spec.Annotations.Name)
	}
	// isService accepts both "web" and "shop_web".
	isService := func(name string) bool {
		key := strings.TrimPrefix(name, r.Project+"_")
		return slices.Contains(declared, swarmname.OfService(r.Name, name)) || slices.Contains(declared, swarmname.OfService(r.Name, key))
	}
	if !isService(r.Name) {
		return nil
	}
	if existing, err := stackServices(ctx, r.control, r.Name); err != nil || len(existing) > 0 {
		return err
	}
	running, err := stackServices(ctx, r.control, r.Project)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(running, func(s *api.Service) bool { return isService(serviceName(s)) }) {
		return nil
	}
	return fmt.Errorf("%[1]s is a service of the project %[2]s, but the argument names a stack: this would start a second copy of the whole project\n"+
		"Nothing was changed. Leave out %[1]s: a deploy updates only the services that differ. "+
		"For a second stack of that name, set COMPOSE_PROJECT_NAME=%[1]s", r.Name, r.Project)
}
