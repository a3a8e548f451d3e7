package dockerapi

import (
	"context"
	"net/http"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
)

// audienceOf returns who may use a route. The gRPC calls behind it are checked again, and filtered.
func audienceOf(pattern string) rights.Audience {
	switch pattern {
	case "GET /_ping", "GET /version", "GET /info", "GET /events", "GET /swarm",
		"GET /nodes", "GET /nodes/{id}",
		"GET /services", "GET /services/{id}", "GET /services/{id}/logs",
		"GET /tasks", "GET /tasks/{id}", "GET /tasks/{id}/logs",
		"GET /secrets", "GET /secrets/{id}",
		"GET /configs", "GET /configs/{id}",
		"GET /networks", "GET /networks/{$}", "GET /networks/{id}",
		"GET /volumes", "GET /volumes/{id}":
		return rights.Everyone
	case "GET /distribution/{path...}", // it makes the manager connect to a host of the caller's choice
		"POST /services/create", "POST /services/{id}/update", "DELETE /services/{id}",
		"POST /secrets/create", "POST /secrets/{id}/update", "DELETE /secrets/{id}",
		"POST /configs/create", "POST /configs/{id}/update", "DELETE /configs/{id}",
		"POST /networks/create", "DELETE /networks/{id}":
		return rights.Deployers
	case "POST /swarm/update", "GET /swarm/unlockkey", "POST /swarm/unlock",
		"POST /swarm/init", "POST /swarm/join", "POST /swarm/leave",
		"POST /nodes/{id}/update", "DELETE /nodes/{id}",
		"POST /networks/prune",
		"POST /volumes/create", "PUT /volumes/{id}", "DELETE /volumes/{id}",
		"/": // everything that goes to the engine
		return rights.Admins
	}
	return rights.Unlisted
}

// muxFor returns the routes for a caller. Those of restricted callers have no engine, so that no route
// can reach a host's containers, images, networks or volumes on their behalf.
func (h *Handler) muxFor(c *rights.Caller) *http.ServeMux {
	if c.Restricted() {
		return h.restricted
	}
	return h.mux
}

// newMux returns the routes of h, each behind its rule.
func (h *Handler) newMux() *http.ServeMux {
	mux := http.NewServeMux()
	for pattern, serve := range h.routes() {
		audience := audienceOf(pattern)
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			err := h.admit(r, audience)
			if err == nil {
				err = serve(w, r)
			}
			if err != nil {
				reject(w, r, h.classify(r.Context(), rejectOversized(r, err)))
			}
		})
	}
	return mux
}

func (h *Handler) admit(r *http.Request, audience rights.Audience) error {
	c := rights.From(r.Context())
	if !c.Restricted() {
		return nil
	}
	action := r.Method + " " + r.URL.EscapedPath()
	return h.report(r.Context(), action, c.Admit(audience, action))
}

// report passes a denial, if there is one, to Config.Denied and returns it.
func (h *Handler) report(ctx context.Context, action string, denial error) error {
	if denial != nil && h.denied != nil {
		h.denied(ctx, action, denial)
	}
	return denial
}

// needsNetworkGrant returns a denial if the deploy role could not see a network of this name even if it
// existed. Clients would otherwise advise the user to create it.
func (h *Handler) needsNetworkGrant(ctx context.Context, ref string) error {
	const idLen = 25 // an ID that is not found is that of a network which was just removed
	c := rights.From(ctx)
	if c.Role() != skep.Rights_DEPLOY || c.MayName(ref) || len(ref) == idLen ||
		slices.Contains(c.Rights.GetGrants().GetNetworks(), ref) {
		return nil
	}
	denial := c.Require("this network", rights.Grant{Kind: rights.NetworkGrant, Value: ref})
	return h.report(ctx, "GET /networks/{id}", denial)
}

// subjectOf describes an object of one of the kinds that have events.
func subjectOf(o *api.Object) rights.Subject {
	switch o := o.GetObject().(type) {
	case *api.Object_Node:
		return rights.SubjectOf(o.Node)
	case *api.Object_Service:
		return rights.SubjectOf(o.Service)
	case *api.Object_Network:
		return rights.SubjectOf(o.Network)
	case *api.Object_Secret:
		return rights.SubjectOf(o.Secret)
	case *api.Object_Config:
		return rights.SubjectOf(o.Config)
	}
	return rights.Subject{}
}
