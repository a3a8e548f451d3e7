package testcluster_test

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"testing"
	"time"

	"skep/api"
	"skep/internal/testing/testcluster"
)

// What tasks wrote is read through any manager, also when another one leads than when they were started.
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
