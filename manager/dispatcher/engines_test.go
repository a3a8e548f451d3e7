package dispatcher_test

import (
	"testing"
	"time"

	"skep/api"
	"skep/store"
)

func TestOnlyStartingEnginesWaitForGossip(t *testing.T) {
	inBubble(t, func(c *cluster) {
		engine := &api.NodeDescription{Engine: &api.EngineDescription{Plugins: []*api.PluginDescription{{Type: "Network", Name: "overlay"}}}}
		check := func(err error) {
			if err != nil {
				c.Fatal(err)
			}
		}
		for _, tc := range []struct {
			name, node           string
			alone                bool
			request              *api.SessionRequest
			session, assignments time.Duration // in fake time
		}{
			{"new engine", "n1", false, &api.SessionRequest{Description: engine}, time.Second, 2 * time.Second},
			{"restarted engine", "n1", false, &api.SessionRequest{Description: engine}, 0, time.Second},
			{"reconnecting engine", "n1", false, &api.SessionRequest{Description: engine, SessionId: "earlier"}, 0, 0},
			{"swarmd", "n2", false, &api.SessionRequest{}, 0, 0},
			{"restarted engine without a peer", "n1", true, &api.SessionRequest{Description: engine}, 0, 0},
		} {
			if tc.alone {
				c.remove(store.KindNode, "n2")
				advance(10 * time.Second) // a node may not register four times in quick succession
			}
			client, start := api.NewDispatcherClient(c.conn(tc.node)), time.Now()
			session, err := client.Session(c.Context(), tc.request)
			check(err)
			first, err := session.Recv()
			check(err)
			registered := time.Since(start)
			assignments, err := client.Assignments(c.Context(), &api.AssignmentsRequest{SessionId: first.SessionId})
			check(err)
			_, err = assignments.Recv()
			check(err)
			if assigned := time.Since(start); registered != tc.session || assigned != tc.assignments {
				c.Errorf("%s: session after %v and assignments after %v, want %v and %v", tc.name, registered, assigned, tc.session, tc.assignments)
			}
		}
	})
}

// An engine rejects an attachment that overtakes the session message with the node's address on the network.
func TestOnlyAttachmentsWaitForTheNodesAddress(t *testing.T) {
	inBubble(t, func(c *cluster) {
		n := c.client("n1")
		defer n.stop()
		request := &api.AssignmentsRequest{SessionId: n.register()}
		assignments, err := api.NewDispatcherClient(c.conn("n1")).Assignments(c.Context(), request)
		if err != nil {
			c.Fatal(err)
		}
		untilAssigned := func() time.Duration {
			start := time.Now()
			if _, err := assignments.Recv(); err != nil {
				c.Fatal(err)
			}
			return time.Since(start)
		}
		untilAssigned()

		c.create(task("replica", "n1"))
		if waited := untilAssigned(); waited != 0 {
			c.Errorf("a service's task waited for %v", waited)
		}
		attachment := task("attachment", "n1")
		attachment.Spec = &api.TaskSpec{Runtime: &api.TaskSpec_Attachment{Attachment: &api.NetworkAttachmentSpec{ContainerId: "c"}}}
		c.create(attachment)
		if untilAssigned() == 0 {
			c.Error("an attachment was sent at once")
		}
	})
}
