package raftserver

import (
	"context"
	"sync"

	"skep/api"
	"skep/model"
)

// Service names for health checks.
const (
	// PartRaft is SERVING when raft accepts messages. Peers check it over TCP.
	PartRaft = "Raft"
	// PartControlAPI is SERVING when the Control service is available. Clients check it on the
	// socket.
	PartControlAPI = "ControlAPI"
)

// Health implements api.HealthServer. The zero value is ready to use.
type Health struct {
	api.UnimplementedHealthServer
	mu    sync.Mutex
	parts map[string]api.HealthCheckResponse_ServingStatus
}

// Set records the status of a service.
func (h *Health) Set(part string, status api.HealthCheckResponse_ServingStatus) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.parts == nil {
		h.parts = make(map[string]api.HealthCheckResponse_ServingStatus)
	}
	h.parts[part] = status
}

// Check returns a service's status. The empty name is the server itself, which is always SERVING.
func (h *Health) Check(_ context.Context, r *api.HealthCheckRequest) (*api.HealthCheckResponse, error) {
	if r.GetService() == "" {
		return &api.HealthCheckResponse{Status: api.HealthCheckResponse_SERVING}, nil
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	status, ok := h.parts[r.GetService()]
	if !ok {
		return nil, model.Errorf(model.NotFound, "unknown service %.80q: use %q over TCP or %q on the socket", r.GetService(), PartRaft, PartControlAPI)
	}
	return &api.HealthCheckResponse{Status: status}, nil
}
