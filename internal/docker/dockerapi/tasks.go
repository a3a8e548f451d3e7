package dockerapi

import (
	"context"
	"net/http"

	"skep/api"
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
	if h.fromTraefik(r) && asksForServers(f) {
		return h.writeServers(ctx, w, f["service"][0])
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
	return writeTaskList(w, wire)
}

// runtimes returns the runtimes to list. Network attachments and plugins are hidden by default.
func runtimes(f filters) []string {
	if len(f["runtime"]) > 0 {
		return f["runtime"]
	}
	return []string{model.RuntimeContainer, model.ProcessKind}
}
