package dockerapi

import (
	"context"
	"net/http"

	"github.com/moby/moby/api/types/swarm"

	"skep/api"
	"skep/internal/engine/convert"
)

func (h *Handler) findNode(ctx context.Context, ref string) (*api.Node, error) {
	return find(ctx, "node", ref, func() (*api.Node, error) {
		resp, err := h.control.GetNode(ctx, &api.GetNodeRequest{NodeId: ref})
		return resp.GetNode(), err
	}, func(ctx context.Context, s selector) ([]*api.Node, error) {
		resp, err := h.control.ListNodes(ctx, &api.ListNodesRequest{Filters: &api.ListNodesRequest_Filters{Names: s.names, IdPrefixes: s.idPrefixes}})
		return resp.GetNodes(), err
	})
}

func (h *Handler) listNodes(w http.ResponseWriter, r *http.Request) error {
	f, err := parseFilters(r, "id", "name", "label", "node.label", "role", "membership")
	if err != nil {
		return err
	}
	want := &api.ListNodesRequest_Filters{IdPrefixes: f["id"], NamePrefixes: f["name"], Labels: f.labels("label"), NodeLabels: f.labels("node.label")}
	if want.Roles, err = enumFilter[api.NodeRole](f, "role", api.NodeRole_value); err != nil {
		return err
	}
	if want.Memberships, err = enumFilter[api.NodeSpec_Membership](f, "membership", api.NodeSpec_Membership_value); err != nil {
		return err
	}
	resp, err := h.control.ListNodes(r.Context(), &api.ListNodesRequest{Filters: want})
	if err != nil {
		return err
	}
	writeList(w, resp.Nodes, convert.Node)
	return nil
}

func (h *Handler) updateNode(_ http.ResponseWriter, r *http.Request) error {
	body, base, err := decodeUpdate[swarm.NodeSpec](r)
	if err != nil {
		return err
	}
	old, err := h.findNode(r.Context(), r.PathValue("id"))
	if err != nil {
		return err
	}
	spec, err := convert.ParseNodeUpdate(old.Spec, body)
	if err != nil {
		return err
	}
	_, err = h.control.UpdateNode(r.Context(), &api.UpdateNodeRequest{NodeId: old.Id, NodeVersion: base, Spec: spec})
	return err
}

func (h *Handler) removeNode(_ http.ResponseWriter, r *http.Request) error {
	n, err := h.findNode(r.Context(), r.PathValue("id"))
	if err != nil {
		return err
	}
	_, err = h.control.RemoveNode(r.Context(), &api.RemoveNodeRequest{NodeId: n.Id, Force: boolParam(r, "force")})
	return err
}
