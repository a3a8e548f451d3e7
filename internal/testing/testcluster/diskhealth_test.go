package testcluster_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/api/skep"
	"skep/internal/testing/testcluster"
)

// Fault 10: health reports full disks, and writes that cannot commit fail instead of hanging.
func TestFullDiskHealthAndWrites(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		managers, full int // followers fill up first
		canLose        uint32
	}{
		"only manager":   {1, 1, 0},
		"one of five":    {5, 1, 1},
		"both followers": {3, 2, 0},
		"all three":      {3, 3, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testcluster.Seeds(t, 1, func(c *testcluster.Cluster) {
				t := c.T()
				c.Managers(test.managers)
				leader := c.AwaitLeader()
				c.Wait(time.Minute) // the disk monitor of an idle leader sleeps
				full := append(c.Others(leader), leader)[:test.full]
				for _, name := range full {
					c.Machine(name).Disk.SetCapacity(1)
				}
				writes := 0
				write := func(size int) error {
					ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
					defer cancel()
					writes++
					_, err := c.Control(full[0]).CreateConfig(ctx, &api.CreateConfigRequest{Spec: &api.ConfigSpec{
						Annotations: &api.Annotations{Name: fmt.Sprint("c", writes)}, Data: make([]byte, size),
					}})
					return err
				}
				health := func() (*skep.ClusterHealthResponse, error) {
					return skep.NewInsightClient(c.Machine(leader).Socket()).ClusterHealth(t.Context(), &skep.ClusterHealthRequest{})
				}

				var err error
				for err == nil && writes < 6 { // enough to use up the preallocated log
					err = write(400 << 10)
				}
				if test.full > test.managers/2 {
					for want, err := range map[codes.Code]error{codes.Unknown: err, codes.Unavailable: write(1)} {
						if status.Code(err) != want || !strings.Contains(err.Error(), "disk is full") {
							t.Errorf("write: got %v, want %v naming the disk", err, want)
						}
					}
				} else if err != nil {
					t.Errorf("write with a healthy quorum: %v", err)
				}

				c.Wait(30 * time.Second)
				report, err := health()
				if report.GetState() != skep.ClusterHealthResponse_CRITICAL || report.GetCanLose() != test.canLose ||
					!strings.Contains(report.String(), "the disk of manager "+full[0]+" is full") {
					t.Errorf("health: got %v, %v", report, err)
				}
				for _, m := range report.GetManagers() {
					if strings.Contains(m.GetDiskError(), "/raft") != slices.Contains(full, m.GetHostname()) {
						t.Errorf("disk of %s: got %q", m.GetHostname(), m.GetDiskError())
					}
				}

				for _, name := range full {
					c.Machine(name).Disk.SetCapacity(0)
				}
				c.Await("the swarm has recovered", 30*time.Second, func() error {
					report, err := health()
					if err != nil {
						return err
					}
					if report.GetState() != skep.ClusterHealthResponse_HEALTHY {
						return fmt.Errorf("health is %v", report)
					}
					return write(1)
				})
			})
		})
	}
}
