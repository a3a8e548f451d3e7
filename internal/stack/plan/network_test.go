package plan_test

import (
	"context"
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/stack/stacktest"
	"skep/manager/allocator"
	"skep/store"
	"skep/store/collection"
)

func TestPlanAnnouncesABrokenLink(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 2)
	if err := f.Store.Update(t.Context(), func(tx *store.Tx) error {
		link := &skep.ProbedLink{FromNodeId: "n0", ToNodeId: "n1", Blocked: []skep.Channel{skep.Channel_CHANNEL_DATA}}
		if err := collection.NetworkFindings().Put(tx, &skep.NetworkFindings{Links: []*skep.ProbedLink{link}}); err != nil {
			return err
		}
		n, err := allocator.NewNetwork(tx.Snapshot, "back", &api.NetworkSpec{Annotations: &api.Annotations{Name: "back"}})
		if err != nil {
			return err
		}
		return tx.Create(n)
	}); err != nil {
		t.Fatal(err)
	}
	web := func(replicas uint64) *skep.StackPart {
		spec := stacktest.ContainerService("web", "web:1", replicas)
		spec.Task.Networks = []*api.NetworkAttachmentConfig{{Target: "back"}}
		return stacktest.ServicePart(spec)
	}
	stacktest.ExpectWarning(t, f.MustPlan(web(1)), "")
	stacktest.ExpectWarning(t, f.MustPlan(web(2)), "network back spans the broken link from n0 to n1 (no UDP 4789)")

	spec := web(0).GetService().GetSpec()
	created, err := f.Control(f.Store).CreateService(t.Context(), &api.CreateServiceRequest{Spec: spec})
	if err != nil {
		t.Fatal(err)
	}
	update := &skep.PreviewUpdateRequest{ServiceId: created.GetService().GetId(), Spec: web(2).GetService().GetSpec()}
	previewed, err := f.PreviewUpdate(t.Context(), update)
	if err != nil || !strings.Contains(strings.Join(previewed.GetWarnings(), ""), "spans the broken link") {
		t.Errorf("the preview of an update gave %v, %v", previewed, err)
	}
}

func TestExternalNetworkThatIsABridge(t *testing.T) {
	t.Parallel()
	f, web := stacktest.New(t, 1), stacktest.ContainerService("web", "web", 1)
	web.Task.Networks = []*api.NetworkAttachmentConfig{{Target: "proxy"}}
	f.Report("n0")
	stacktest.ExpectRefusal(t, f.MustPlan(stacktest.ServicePart(web)), "it was not found; start a proxy")
	f.WithReports = func(ctx context.Context) (*store.Snapshot, error) {
		err := f.Store.Update(ctx, func(tx *store.Tx) error {
			return claims.Request{NodeID: "n0"}.Record(tx, &skep.VolumeReport{BridgeNetworks: []string{"proxy"}})
		})
		return f.Store.Read(), err
	}
	stacktest.ExpectRefusal(t, f.MustPlan(stacktest.ServicePart(web)), "it is a bridge network on n0")
}
