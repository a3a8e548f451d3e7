package cli

import (
	"context"
	"fmt"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/text/escape"
	"skep/internal/volumes/claims"
	"skep/internal/volumes/imagevolume"
	"skep/internal/volumes/unnamed"
)

// keptVolumeLines names the image volumes of services, which stay although no file names them. A deploy user sees their
// claims only while the services exist.
func (a *app) keptVolumeLines(ctx context.Context, services []*api.Service) (lines []string, _ error) {
	services = slices.DeleteFunc(slices.Clone(services), func(s *api.Service) bool {
		return !slices.ContainsFunc(s.GetSpec().GetTask().GetContainer().GetMounts(), func(m *api.Mount) bool {
			return imagevolume.Is(serviceName(s), m)
		})
	})
	if len(services) == 0 {
		return nil, nil
	}
	listed, err := skep.NewVolumeClaimsClient(a.conn.grpc).ListClaims(ctx, &skep.ListClaimsRequest{})
	if isUnimplemented(err) {
		return nil, nil
	}
	for _, c := range listed.GetClaims() {
		for _, s := range services {
			if m := unnamed.ClaimedMount(s.GetSpec(), c); imagevolume.Is(c.Service, m) && claims.StateOf(c).Places() {
				line := fmt.Sprintf("Kept volume %s on %s, with the data of %s in %s", c.Volume, c.Hostname, claims.SlotName(c), m.Target)
				lines = append(lines, escape.Line(line))
			}
		}
	}
	return lines, err
}
