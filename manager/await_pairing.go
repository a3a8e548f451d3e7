package manager

import (
	"context"

	"skep/api"
	"skep/api/skep"
	"skep/internal/machine/pairing/pairingserver"
)

func (m *Manager) awaitPairing(ctx context.Context) error {
	return pairingserver.Await(ctx, m.store, m.cfg.Now)
}

// pairedControl delays the lookup of a machine whose swarmd and engine are still two nodes with one name.
type pairedControl struct {
	api.ControlServer
	m *Manager
}

func (c pairedControl) ListNodes(ctx context.Context, r *api.ListNodesRequest) (*api.ListNodesResponse, error) {
	response, err := c.ControlServer.ListNodes(ctx, r)
	ambiguous := len(r.GetFilters().GetNames()) == 1 && len(response.GetNodes()) > 1
	if !ambiguous {
		return response, err
	}
	if err := c.m.awaitPairing(ctx); err != nil {
		return nil, err
	}
	return c.ControlServer.ListNodes(ctx, r)
}

// pairedImages delays a build while a machine is being paired, because only paired nodes can run its image.
type pairedImages struct {
	skep.ImagesServer
	m *Manager
}

func (i pairedImages) ListImageNodes(ctx context.Context, r *skep.ListImageNodesRequest) (*skep.ListImageNodesResponse, error) {
	if err := i.m.awaitPairing(ctx); err != nil {
		return nil, err
	}
	return i.ImagesServer.ListImageNodes(ctx, r)
}
