package plan

import (
	"fmt"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/project/reservednames"
	"skep/internal/stack/remark"
	"skep/internal/sys/escape"
	"skep/model/swarmname"
	"skep/store"
)

// notePlaceholder tells the user about the placeholder of a service that migrates from Compose. A placeholder is an empty
// container that takes the name of the Compose container, so that "docker compose up" cannot start a second copy on the
// same data. A script that runs "docker stop NAME" would then stop only the placeholder.
func (s *simulation) notePlaceholder(c *skep.StackChange, old, written *api.Service) {
	if old != nil || written == nil {
		return
	}
	name := reservednames.Of(written.GetSpec())
	if name == "" {
		return
	}
	project := claims.StackOf(written)
	predecessors := s.index().ComposePredecessors(s.Before, project)
	i := slices.IndexFunc(predecessors, func(p *skep.ComposePredecessor) bool {
		return swarmname.OfService(project, p.GetService()) == store.NameOf(written)
	})
	if i < 0 {
		return
	}
	remark.AddNotes(c, remark.Placeholder, fmt.Sprintf("an empty container takes the name %s, so that 'docker compose up' cannot start a second copy on the data; "+
		"'docker stop %[1]s' then succeeds without stopping the service, so change your scripts to 'swarmctl -p %s stop %s'",
		name, project, escape.Argument(predecessors[i].GetService())))
}
