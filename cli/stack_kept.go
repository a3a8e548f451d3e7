package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/compose"
	"skep/internal/state"
	"skep/internal/text/escape"
	"skep/internal/volumes/claims"
	"skep/internal/volumes/unnamed"
)

// keptDataLines says which nodes have the data of services, and which have other copies. A deploy user sees the
// claims only while the services exist.
func (a *app) keptDataLines(ctx context.Context, services []*api.Service) ([]string, error) {
	hasMounts := func(s *api.Service) bool { return len(s.GetSpec().GetTask().GetContainer().GetMounts()) > 0 }
	if !slices.ContainsFunc(services, hasMounts) {
		return nil, nil
	}
	listed, err := skep.NewVolumeClaimsClient(a.conn.grpc).ListClaims(ctx, &skep.ListClaimsRequest{})
	if isUnimplemented(err) {
		return nil, nil
	}
	var current, others []string
	for _, c := range listed.GetClaims() {
		for _, s := range services {
			m, copyState := unnamed.ClaimedMount(s.GetSpec(), c), claims.StateOf(c)
			if m == nil || copyState == claims.Discarded || copyState == claims.Lost {
				continue
			}
			place := claims.DataName(c.Volume) + " on " + c.Hostname
			if copyState.Left() || copyState.Contradicted() {
				others = append(others, fmt.Sprintf("Do not use %s as the current data of %s: it is %s", place, claims.SlotName(c), copyState))
			} else {
				current = append(current, fmt.Sprintf("Kept %s, with the data of %s in %s", place, claims.SlotName(c), m.Target))
			}
		}
	}
	return append(current, others...), err
}

// imageTagLines returns the commands that make Compose run the images of a project's services. A node pulls by digest,
// so its tag may still name an older image.
func imageTagLines(services []*api.Service) []string {
	var commands []string
	for _, s := range services {
		image, tag := s.Spec.GetTask().GetContainer().GetImage(), s.Spec.GetAnnotations().GetLabels()[compose.ImageLabel]
		wasResolved := strings.Contains(image, "@") && tag != "" && !strings.Contains(tag, "@")
		if wasResolved && state.FromCompose(s.Spec) {
			commands = append(commands, "  docker tag "+escape.Argument(image)+" "+escape.Argument(tag))
		}
	}
	if len(commands) == 0 {
		return nil
	}
	slices.Sort(commands)
	return append([]string{"If you go back to Compose, first tag the images that ran, or it may start older ones:"}, slices.Compact(commands)...)
}
