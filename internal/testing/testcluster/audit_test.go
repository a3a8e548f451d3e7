package testcluster_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/testing/testcluster"
)

func TestTokenIsServedOnFullDiskAndRecordedLater(t *testing.T) {
	t.Parallel()
	testcluster.Run(t, 1, func(c *testcluster.Cluster) {
		t, m := c.T(), c.Found("m1")
		c.Wait(time.Minute)
		m.Disk.SetCapacity(1)
		for i := range 6 { // enough to use up the preallocated log
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			c.Control("m1").CreateConfig(ctx, &api.CreateConfigRequest{Spec: &api.ConfigSpec{
				Annotations: &api.Annotations{Name: fmt.Sprint("c", i)}, Data: make([]byte, 400<<10),
			}})
			cancel()
		}
		control := api.NewControlClient(rights.Conn{ClientConnInterface: m.Socket()})
		r, err := control.ListClusters(rights.With(t.Context(), rights.Admin("ann")), &api.ListClustersRequest{})
		if err != nil || r.Clusters[0].GetRootCa().GetJoinTokens().GetWorker() == "" {
			t.Fatalf("got %v, %v", r, err)
		}
		recorded := func() error {
			log, err := skep.NewAuditClient(m.Socket()).ListEntries(t.Context(), &skep.ListAuditEntriesRequest{})
			if slices.ContainsFunc(log.GetEntries(), func(e *skep.AuditEntry) bool { return e.User == "ann" }) {
				return nil
			}
			return fmt.Errorf("the log holds %v (error %w)", log, err)
		}
		if recorded() == nil {
			t.Fatal("the disk is not full")
		}
		m.Disk.SetCapacity(0)
		c.Await("the entry is stored", time.Minute, recorded)
	})
}
