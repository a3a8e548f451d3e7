package testcluster_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/internal/service/logstream"
	"skep/internal/testing/testcluster"
)

// Logs are available through every manager, including after a leader change.
func TestLogsAreReadThroughAnyManager(t *testing.T) {
	t.Parallel()
	testcluster.Run(t, 1, func(c *testcluster.Cluster) {
		c.Managers(3)
		c.Workers(2)
		web := c.Deploy("web", 4)
		read := func(through string) error {
			stream, err := c.Machine(through).Client().Logs.SubscribeLogs(c.T().Context(), &api.SubscribeLogsRequest{Selector: &api.LogSelector{ServiceIds: []string{web.GetId()}}})
			var lines []string
			for err == nil {
				var some *api.SubscribeLogsMessage
				some, err = stream.Recv()
				for _, m := range some.GetMessages() {
					lines = append(lines, string(m.GetData()))
				}
			}
			slices.Sort(lines)
			if got, want := fmt.Sprintf("%q", lines), `["started on w1\n" "started on w1\n" "started on w2\n" "started on w2\n"]`; !errors.Is(err, io.EOF) || got != want {
				return fmt.Errorf("got %s, %w; want %s", got, err, want)
			}
			return nil
		}
		for _, name := range []string{"m1", "m2", "m3"} {
			if err := read(name); err != nil {
				c.T().Errorf("through %s: %v", name, err)
			}
		}
		old := c.AwaitLeader()
		c.Kill(old)
		c.AwaitAnotherLeader(old, 10*time.Second)
		for _, name := range []string{"m1", "m2", "m3"} {
			if name != old {
				c.Await("logs through "+name, 15*time.Second, func() error { return read(name) })
			}
		}
	})
}

func followRequest(service *api.Service) *api.SubscribeLogsRequest {
	return &api.SubscribeLogsRequest{Selector: &api.LogSelector{ServiceIds: []string{service.GetId()}}, Options: &api.LogSubscriptionOptions{Follow: true}}
}

func TestSlowLogFollowerSurvivesLeaderChange(t *testing.T) {
	t.Parallel()
	testcluster.Run(t, 1, func(c *testcluster.Cluster) {
		c.Managers(3)
		c.Workers(1)
		want := []string{"started on w1\n"}
		for i := range 100_000 {
			c.Machine("w1").Output = append(c.Machine("w1").Output, fmt.Sprint(i))
			want = append(want, fmt.Sprintln(i))
		}
		web, leader := c.Deploy("web", 1), c.AwaitLeader()
		ctx, cancel := context.WithTimeout(c.T().Context(), time.Minute)
		defer cancel()
		var got []string
		err := logstream.Read(ctx, c.Machine(c.Others(leader, "w1")[0]).Client().Logs, followRequest(web), func(batch []*api.LogMessage) error {
			if got == nil { // most of the log is still held back by flow control
				c.Kill(leader)
				c.AwaitAnotherLeader(leader, 10*time.Second)
			}
			for _, m := range batch {
				got = append(got, string(m.GetData()))
			}
			if len(got) >= len(want) {
				cancel()
			}
			return nil
		})
		if !slices.Equal(got, want) {
			c.T().Errorf("got %d lines and %v, want %d lines in order", len(got), err, len(want))
		}
	})
}

func TestLogFollowersDoNotStarveHeartbeats(t *testing.T) {
	t.Parallel()
	testcluster.Run(t, 1, func(c *testcluster.Cluster) {
		c.Managers(1)
		c.Workers(1)
		web := c.Deploy("web", 1)
		defer c.KeepsTasks(web)()
		for range 2 { // closed followers free their slots
			ctx, cancel := context.WithCancel(c.T().Context())
			results := map[codes.Code]int{}
			for range 260 {
				stream, err := c.Machine("m1").Client().Logs.SubscribeLogs(ctx, followRequest(web))
				if err == nil {
					_, err = stream.Recv()
				}
				results[status.Code(err)]++
			}
			if results[codes.OK] != 200 || results[codes.ResourceExhausted] != 60 {
				c.T().Errorf("got %v, want 200 followers served and 60 rejected", results)
			}
			c.Wait(30 * time.Second)
			if node, err := c.Node("w1"); node.GetStatus().GetState() != api.NodeStatus_READY {
				c.T().Errorf("the worker is %v (%v)", node.GetStatus(), err)
			}
			cancel()
			c.Wait(time.Second)
		}
	})
}
