package dockerapi

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"skep/api"
	"skep/internal/docker/convert"
	"skep/internal/state"
	"skep/model"
)

func (h *Handler) findTask(ctx context.Context, ref string) (*api.Task, error) {
	return find(ctx, "task", ref, func() (*api.Task, error) {
		resp, err := h.control.GetTask(ctx, &api.GetTaskRequest{TaskId: ref})
		return resp.GetTask(), err
	}, func(ctx context.Context, s selector) ([]*api.Task, error) {
		resp, err := h.control.ListTasks(ctx, &api.ListTasksRequest{Filters: &api.ListTasksRequest_Filters{Names: s.names, IdPrefixes: s.idPrefixes}})
		return resp.GetTasks(), err
	})
}

func (h *Handler) listTasks(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	f, err := parseFilters(r, "id", "name", "label", "service", "node", "desired-state", "runtime", "_up-to-date")
	if err != nil {
		return err
	}
	want := &api.ListTasksRequest_Filters{
		IdPrefixes:   f["id"],
		NamePrefixes: f["name"],
		Labels:       f.labels("label"),
		Runtimes:     runtimes(f),
		UpToDate:     len(f["_up-to-date"]) > 0,
	}
	if want.DesiredStates, err = enumFilter[api.TaskState](f, "desired-state", api.TaskState_value); err != nil {
		return err
	}
	if want.ServiceIds, err = findIDs(ctx, f["service"], h.findService); err != nil {
		return err
	}
	if want.NodeIds, err = findIDs(ctx, f["node"], h.findNode); err != nil {
		return err
	}
	wire, err := h.rawTaskList(ctx, want)
	if err != nil {
		return err
	}
	if len(wire) == 0 && asksForServers(r, want) {
		return h.writeLastServers(ctx, w, want)
	}
	return writeTaskList(w, wire)
}

// asksForServers reports whether Traefik asks where to send the requests for a service.
func asksForServers(r *http.Request, f *api.ListTasksRequest_Filters) bool {
	onlyWanted := slices.Equal(f.DesiredStates, []api.TaskState{api.TaskState_RUNNING})
	return strings.HasPrefix(r.UserAgent(), "Traefik") && len(f.ServiceIds) == 1 && onlyWanted
}

// writeLastServers answers Traefik with the tasks that a stop-first update is stopping, because the service has no
// other. They still serve: an engine waits for two seconds before it sends the stop signal, and many programs ignore that.
func (h *Handler) writeLastServers(ctx context.Context, w http.ResponseWriter, f *api.ListTasksRequest_Filters) error {
	f.DesiredStates = []api.TaskState{api.TaskState_SHUTDOWN}
	stopped, err := h.control.ListTasks(ctx, &api.ListTasksRequest{Filters: f})
	if err != nil {
		return err
	}
	servers := []swarm.Task{}
	for _, t := range stopped.GetTasks() {
		reason := state.StopOf(t).Code
		replaced := reason == state.StopUpdated || reason == state.StopRolledBack
		if replaced && t.GetStatus().GetState() == api.TaskState_RUNNING {
			servers = append(servers, convert.Task(t))
		}
	}
	return writeJSON(w, http.StatusOK, servers)
}

// runtimes returns the runtimes to list. Network attachments and plugins are hidden by default.
func runtimes(f filters) []string {
	if len(f["runtime"]) > 0 {
		return f["runtime"]
	}
	return []string{model.RuntimeContainer, model.ProcessKind}
}
