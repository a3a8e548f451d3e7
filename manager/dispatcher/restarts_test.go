package dispatcher_test

import (
	"testing"
	"time"

	"skep/api"
	"skep/internal/state"
)

func TestTasksOfRestartedEngineAreMarked(t *testing.T) {
	inBubble(t, func(c *cluster) {
		plugins := []*api.PluginDescription{{Type: "Network", Name: "overlay"}}
		engine := &api.NodeDescription{Engine: &api.EngineDescription{Plugins: plugins}}
		for _, tc := range []struct {
			id      string
			state   api.TaskState
			request *api.SessionRequest
			marked  bool
		}{
			{"restarted", api.TaskState_RUNNING, &api.SessionRequest{Description: engine}, true},
			{"unstarted", api.TaskState_ASSIGNED, &api.SessionRequest{Description: engine}, false},
			{"reconnected", api.TaskState_RUNNING, &api.SessionRequest{Description: engine, SessionId: "earlier"}, false},
			{"swarmd", api.TaskState_RUNNING, &api.SessionRequest{Description: &api.NodeDescription{}}, false},
		} {
			advance(10 * time.Second) // registrations are rate limited
			created := task(tc.id, "n1")
			created.Status.State = tc.state
			c.create(created)
			session, err := api.NewDispatcherClient(c.conn("n1")).Session(c.Context(), tc.request)
			if err != nil {
				c.Fatal(err)
			}
			if _, err := session.Recv(); err != nil {
				c.Fatal(err)
			}
			marked := !state.ReconnectedAt(c.task(tc.id)).IsZero()
			if marked != tc.marked {
				c.Errorf("%s: marked is %v, want %v", tc.id, marked, tc.marked)
			}
		}
	})
}
