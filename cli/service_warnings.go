package cli

import (
	"context"
	"fmt"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/localdata"
	"skep/model"
)

// warnOfSecondCopy says, before next is written, that the only replica of s may run twice.
func (a *app) warnOfSecondCopy(s *api.Service, next *api.ServiceSpec, rules *api.UpdateConfig) {
	single := localdata.Single(s) && localdata.Single(&api.Service{Spec: next})
	replaced := !model.SameTask(s.GetSpec().GetTask(), next.GetTask()) ||
		!proto.Equal(s.GetSpec().GetEndpoint(), next.GetEndpoint())
	if !single || !replaced || rules.GetOrder() != api.UpdateConfig_START_FIRST {
		return
	}
	warning := fmt.Sprintf("service %s is start-first: two copies of its only replica may run", serviceName(s))
	if localdata.Tracked(s) {
		warning += " and share their local data"
	}
	a.warn(warning + " until the old one has stopped")
}

// warnOfLeftData names the data that the tasks of svc have left behind since svc was written.
func (a *app) warnOfLeftData(ctx context.Context, svc *api.Service) {
	if !localdata.Tracked(svc) {
		return
	}
	client, err := a.conn.claims()
	if err != nil {
		return
	}
	r, _ := client.ListClaims(ctx, &skep.ListClaimsRequest{}) // an older manager has none, and a role may not list them
	written := svc.GetMeta().GetUpdatedAt().AsTime()
	var left []*skep.VolumeClaim
	for _, c := range r.GetClaims() {
		if localdata.LeftBehind(c) && c.Service == serviceName(svc) && !c.Since.AsTime().Before(written) {
			left = append(left, c)
		}
	}
	if len(left) > 0 {
		a.warn(fmt.Sprintf("these tasks left their data behind: %s: %s", localdata.Summary(left), localdata.HowToHold))
	}
}
