package dockerapi_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"skep/internal/testing/testcluster"
)

func TestCatchingUpProducesNoEvents(t *testing.T) {
	testcluster.Run(t, 1, func(c *testcluster.Cluster) {
		c.Managers(3)
		leader := c.AwaitLeader()
		name := c.Others(leader)[0]
		docker := connect(c, leader)
		c.Isolate(name)
		docker.expect(`POST /configs/create {"Name":"old","Data":"eA=="}`, 201, "")
		docker.expect("DELETE /configs/old", 204, "")

		behind := connect(c, name)
		c.Heal()
		c.Wait(time.Minute)
		docker.expect(`POST /configs/create {"Name":"new","Data":"eA=="}`, 201, "")
		if got := behind.expect(fmt.Sprint("GET /events?until=", time.Now().Unix()+2), 200, `"new"`); strings.Contains(got, `"old"`) {
			t.Errorf("changes from before the start are reported as events: %s", got)
		}
	})
}
