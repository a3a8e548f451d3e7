package logins

import (
	"context"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// pulls reports whether the node of t may still have to pull an image for it.
func pulls(t *api.Task) bool {
	return t.GetSpec().GetContainer() != nil && model.Wanted(t.GetDesiredState()) &&
		t.GetStatus().GetState() < api.TaskState_READY
}

// helperLogin returns the stored login of t if it comes from a credential helper, or nil.
func helperLogin(s *store.Snapshot, t *api.Task) *skep.RegistryLogin {
	if !pulls(t) {
		return nil
	}
	if _, stored := choose(s, t.GetServiceId(), t.GetSpec()); stored.GetLogin().GetHelper() != "" {
		return stored.Login
	}
	return nil
}

// Awaits reports whether a credential helper must run before t is sent to its node. It does not block.
func (m *Server) Awaits(s *store.Snapshot, t *api.Task) bool {
	login := helperLogin(s, t)
	return login != nil && !m.helperOf(login).last().fresh()
}

// Fetch runs the credential helper that t awaits, if any. If the helper fails, t stops waiting all the
// same, because its node may have the image. [Server.Refusals] reports the failure.
func (m *Server) Fetch(ctx context.Context, s *store.Snapshot, t *api.Task) {
	if login := helperLogin(s, t); login != nil {
		m.helperOf(login).get(ctx)
	}
}

// Of returns the encoded login that t would pull with, after running its credential helper if necessary.
func (m *Server) Of(ctx context.Context, s *store.Snapshot, t *api.Task) string {
	m.Fetch(ctx, s, t)
	return m.Attach(s, t).GetSpec().GetContainer().GetPullOptions().GetRegistryAuth()
}

// Attach returns t with the login that its node should pull with. It neither blocks nor modifies t.
func (m *Server) Attach(s *store.Snapshot, t *api.Task) *api.Task {
	if !pulls(t) {
		return t
	}
	auth, stored := choose(s, t.GetServiceId(), t.GetSpec())
	if stored != nil {
		if login := m.lastCredentials(stored); !login.Empty() {
			auth = login.Encode(hostOf(stored.GetLogin().GetScope()))
		}
	}
	c := t.GetSpec().GetContainer()
	if state.IsShipped(c.GetImage()) {
		auth = shippedLogin(s, c.GetImage())
	}
	if auth == c.GetPullOptions().GetRegistryAuth() {
		return t
	}
	t, c = model.Shallow(t), model.Shallow(c)
	c.PullOptions = &api.ContainerSpec_PullOptions{RegistryAuth: auth}
	t.Spec = model.Shallow(t.Spec)
	t.Spec.Runtime = &api.TaskSpec_Container{Container: c}
	return t
}
