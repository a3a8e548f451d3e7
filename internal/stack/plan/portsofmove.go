package plan

import (
	"context"
	"fmt"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/project/hostsettings"
	"skep/store"
	"skep/store/swarmds"
)

// TakenPorts checks a move of services to the node n. It returns a message for each service that needs a port that is
// already in use on n. Ports of the routing mesh are skipped, because they are open on every node already.
func TakenPorts(ctx context.Context, ask swarmds.Ask, s *store.Snapshot, services []*api.Service, n *api.Node) (obstacles []string) {
	opened := map[string][]binding{}
	for _, svc := range services {
		opened[store.NameOf(svc)] = slices.DeleteFunc(bindingsOf(svc.Spec), func(b binding) bool { return b.onMesh })
	}
	numbers := numbersOf(opened)
	if len(numbers) == 0 {
		return nil
	}
	replies := hostsettings.PortHolders(ctx, ask, s, numbers)
	for _, svc := range services {
		p := &Prediction{Plan: &skep.StackPlan{Stack: claims.StackOf(svc)}, Before: s}
		check := portCheck{Prediction: p, replies: replies, ofOtherStacks: bindingsOfOthers(p)}
		if clashes := check.clashes(opened[store.NameOf(svc)], []*api.Node{n}); len(clashes) > 0 {
			obstacles = append(obstacles, fmt.Sprintf("service %s cannot move, because %s: %s", store.NameOf(svc), check.describe(clashes), generalPortRemedy))
		}
	}
	return obstacles
}
