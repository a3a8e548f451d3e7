package controlapi_test

import (
	"slices"
	"testing"

	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/internal/testing/sim"
	"skep/manager/controlapi"
	"skep/store"
)

func TestEvictionNamesTheServicesThatStayOnTheirMachine(t *testing.T) {
	t.Parallel()
	c := sim.NewCluster()
	c.Draw(t, `node a
		service shop_db compose=true stack=shop local=data local-data=hold
		service shop_web compose=true stack=shop
		service logs_agent compose=true stack=logs bind=/var/log
		service blog_web compose=true stack=blog
		task t1 RUNNING
		task t2 RUNNING
		task t3 RUNNING
		task t4 RUNNING
		node b`)
	c.Settle(t)
	server := controlapi.New(controlapi.Config{Store: c.Store}).VolumeClaims()
	const release = "set skep.local-data=leave-behind under deploy.labels, and run 'swarmctl up'"

	drain, err := server.PreviewEviction(t.Context(), &skep.PreviewEvictionRequest{NodeId: "a"})
	want := []string{
		"service logs_agent stops until a is active again, because it uses /var/log there; to let it go, give another machine the same paths, " + release,
		"service shop_db stays with volume data: its tasks on a stop until the node is active again, because the local-data policy is hold",
		"service shop_web stops until a is active again, because its project has volume data there; to let it go, " + release,
	}
	if err != nil || !slices.Equal(drain.Warnings, want) {
		t.Errorf("a drain: got %q, %v", drain.GetWarnings(), err)
	}

	removal, err := server.PreviewEviction(t.Context(), &skep.PreviewEvictionRequest{NodeId: "a", Remove: true})
	const leaves = "service logs_agent uses /var/log on a, and will now start on another machine, and use that one's"
	if err != nil || !slices.Contains(removal.Warnings, leaves) {
		t.Errorf("a removal: got %q, %v", removal.GetWarnings(), err)
	}
}

func TestEvictionAdvisesAPlatformWithWhatElseKeepsAService(t *testing.T) {
	t.Parallel()
	const (
		stops    = "service shop_web stops until a is active again, because "
		platform = "to run it on b, add that node's platform to build.platforms, and run 'swarmctl up'"
		onlyThat = stops + "its image was built only for that platform; " + platform
	)
	served := pair.Images{Served: true}
	for name, c := range map[string]struct {
		options string
		onB     pair.Images
		want    []string
	}{
		"only the platform":         {onB: served, want: []string{onlyThat}},
		"b's swarmd is away":        {onB: pair.Images{Problem: "it is down"}, want: []string{onlyThat}},
		"b cannot get built images": {},
		"it also uses its host": {options: "gateway", onB: served, want: []string{stops + "it uses host-gateway there; " +
			"to let it go, set skep.local-data=leave-behind under deploy.labels, and run 'swarmctl up'; also, " + platform}},
	} {
		cluster := sim.NewCluster()
		cluster.Draw(t, "node a platform=linux/amd64\nnode b platform=linux/arm64")
		for id, images := range map[string]pair.Images{"a": served, "b": c.onB} {
			cluster.Do(t, func(tx *store.Tx) error {
				n, _ := tx.Nodes.Get(id)
				return tx.Update(pair.WithRecord(n, pair.Record{Swarmd: id + "d", Images: images}))
			})
		}
		cluster.Draw(t, "service shop_web compose=true stack=shop platform=linux/amd64 image="+state.ImageHost+"/shop/web "+c.options+
			"\ntask t1 RUNNING")
		cluster.Settle(t)
		server := controlapi.New(controlapi.Config{Store: cluster.Store}).VolumeClaims()
		drain, err := server.PreviewEviction(t.Context(), &skep.PreviewEvictionRequest{NodeId: "a"})
		if err != nil || !slices.Equal(drain.Warnings, c.want) {
			t.Errorf("%s: got %q and %v, want %q", name, drain.GetWarnings(), err, c.want)
		}
	}
}
