package dockerapi

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/moby/moby/api/types/swarm"
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/docker/convert"
	"skep/internal/state"
	"skep/model"
)

// Traefik lists the services, and then sends the requests for each to its running tasks, on the port in its labels.
// This file corrects those two lists where an update would make Traefik fail requests that a task could answer.

func fromTraefik(r *http.Request) bool { return strings.HasPrefix(r.UserAgent(), "Traefik") }

// asksForServers reports whether Traefik asks where to send the requests for a service.
func asksForServers(r *http.Request, f *api.ListTasksRequest_Filters) bool {
	onlyWanted := slices.Equal(f.DesiredStates, []api.TaskState{api.TaskState_RUNNING})
	return fromTraefik(r) && len(f.ServiceIds) == 1 && onlyWanted
}

// writeServers answers Traefik with the tasks of one service.
func (h *Handler) writeServers(ctx context.Context, w http.ResponseWriter, f *api.ListTasksRequest_Filters) error {
	if chosen := h.servers.get(f.ServiceIds[0]); len(chosen) > 0 {
		f.IdPrefixes = chosen
		f.DesiredStates = nil // a task that was withdrawn a moment ago still serves
	}
	wire, err := h.rawTaskList(ctx, f)
	if err != nil {
		return err
	}
	if len(wire) == 0 {
		return h.writeLastServers(ctx, w, f)
	}
	return writeTaskList(w, wire)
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

// matchPorts makes the port labels of svc agree with the tasks that Traefik gets next. While an update changes the
// port of a project's service, those are the old port and the old tasks until a new task runs, and then the new ones.
func (h *Handler) matchPorts(ctx context.Context, svc *api.Service) error {
	previous := otherPorts(svc, svc.GetPreviousSpec().GetAnnotations())
	if len(previous) == 0 || !replacesTasks(svc) || !state.FromCompose(svc.Spec) {
		h.servers.set(svc.Id, nil)
		return nil
	}
	filters := &api.ListTasksRequest_Filters{ServiceIds: []string{svc.Id}, DesiredStates: []api.TaskState{api.TaskState_RUNNING}}
	wanted, err := h.control.ListTasks(ctx, &api.ListTasksRequest{Filters: filters})
	if err != nil {
		return err
	}
	var onOldPort, onNewPort []string
	for _, t := range wanted.GetTasks() {
		switch {
		case t.GetStatus().GetState() != api.TaskState_RUNNING:
		case len(otherPorts(svc, t.GetServiceAnnotations())) > 0:
			onOldPort = append(onOldPort, t.Id)
		default:
			onNewPort = append(onNewPort, t.Id)
		}
	}
	if len(onNewPort) > 0 {
		h.servers.set(svc.Id, onNewPort)
		return nil
	}
	maps.Copy(svc.Spec.Annotations.Labels, previous)
	h.servers.set(svc.Id, onOldPort)
	return nil
}

// replacesTasks reports whether svc has an update that is unfinished or about to begin.
func replacesTasks(svc *api.Service) bool {
	if svc.UpdateStatus == nil {
		return !proto.Equal(svc.Spec.GetTask().GetContainer(), svc.PreviousSpec.GetTask().GetContainer())
	}
	return model.Updating(svc) || model.UpdatePaused(svc)
}

// otherPorts returns the port labels of an earlier version of svc for which svc has another value.
func otherPorts(svc *api.Service, earlier *api.Annotations) map[string]string {
	ports := map[string]string{}
	for key, port := range earlier.GetLabels() {
		current, kept := svc.GetSpec().GetAnnotations().GetLabels()[key]
		if kept && current != port && strings.HasSuffix(strings.ToLower(key), ".loadbalancer.server.port") {
			ports[key] = port
		}
	}
	return ports
}

// chosenServers holds the IDs of the tasks that matchPorts has chosen, by service ID. A new task may begin to run
// between Traefik's two requests.
type chosenServers struct {
	mu    sync.Mutex
	tasks map[string][]string
}

func (c *chosenServers) get(service string) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.tasks[service]
}

func (c *chosenServers) set(service string, tasks []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(tasks) == 0 {
		delete(c.tasks, service)
		return
	}
	c.tasks[service] = tasks
}
