package dockerapi

import (
	"context"
	"net/http"

	"github.com/moby/moby/api/types/swarm"

	"skep/api"
	"skep/internal/engine/convert"
)

func (h *Handler) selectConfigs(ctx context.Context, s selector) ([]*api.Config, error) {
	resp, err := h.control.ListConfigs(ctx, &api.ListConfigsRequest{Filters: &api.ListConfigsRequest_Filters{
		Names: s.names, NamePrefixes: s.namePrefixes, IdPrefixes: s.idPrefixes, Labels: s.labels,
	}})
	return resp.GetConfigs(), err
}

func (h *Handler) findConfig(ctx context.Context, ref string) (*api.Config, error) {
	return find(ctx, "config", ref, func() (*api.Config, error) {
		resp, err := h.control.GetConfig(ctx, &api.GetConfigRequest{ConfigId: ref})
		return resp.GetConfig(), err
	}, h.selectConfigs)
}

func (h *Handler) listConfigs(w http.ResponseWriter, r *http.Request) error {
	f, err := parseFilters(r, "id", "name", "names", "label")
	if err != nil {
		return err
	}
	configs, err := h.selectConfigs(r.Context(), f.selector())
	if err != nil {
		return err
	}
	writeList(w, configs, convert.Config)
	return nil
}

func (h *Handler) createConfig(w http.ResponseWriter, r *http.Request) error {
	spec, err := decode[swarm.ConfigSpec](r)
	if err != nil {
		return err
	}
	resp, err := h.control.CreateConfig(r.Context(), &api.CreateConfigRequest{Spec: convert.ParseConfigSpec(spec)})
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusCreated, swarm.ConfigCreateResponse{ID: resp.GetConfig().GetId()})
}

func (h *Handler) updateConfig(_ http.ResponseWriter, r *http.Request) error {
	spec, base, err := decodeUpdate[swarm.ConfigSpec](r)
	if err != nil {
		return err
	}
	old, err := h.findConfig(r.Context(), r.PathValue("id"))
	if err != nil {
		return err
	}
	_, err = h.control.UpdateConfig(r.Context(), &api.UpdateConfigRequest{ConfigId: old.Id, ConfigVersion: base, Spec: convert.ParseConfigSpec(spec)})
	return err
}

func (h *Handler) removeConfig(w http.ResponseWriter, r *http.Request) error {
	config, err := h.findConfig(r.Context(), r.PathValue("id"))
	if err != nil {
		return err
	}
	_, err = h.control.RemoveConfig(r.Context(), &api.RemoveConfigRequest{ConfigId: config.Id})
	return noContent(w, err)
}
