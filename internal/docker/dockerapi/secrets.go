package dockerapi

import (
	"context"
	"net/http"

	"github.com/moby/moby/api/types/swarm"

	"skep/api"
	"skep/internal/engine/convert"
)

func (h *Handler) selectSecrets(ctx context.Context, s selector) ([]*api.Secret, error) {
	resp, err := h.control.ListSecrets(ctx, &api.ListSecretsRequest{Filters: &api.ListSecretsRequest_Filters{
		Names: s.names, NamePrefixes: s.namePrefixes, IdPrefixes: s.idPrefixes, Labels: s.labels,
	}})
	return resp.GetSecrets(), err
}

func (h *Handler) findSecret(ctx context.Context, ref string) (*api.Secret, error) {
	return find(ctx, "secret", ref, func() (*api.Secret, error) {
		resp, err := h.control.GetSecret(ctx, &api.GetSecretRequest{SecretId: ref})
		return resp.GetSecret(), err
	}, h.selectSecrets)
}

func (h *Handler) listSecrets(w http.ResponseWriter, r *http.Request) error {
	f, err := parseFilters(r, "id", "name", "names", "label")
	if err != nil {
		return err
	}
	secrets, err := h.selectSecrets(r.Context(), f.selector())
	if err != nil {
		return err
	}
	writeList(w, secrets, convert.Secret)
	return nil
}

func (h *Handler) createSecret(w http.ResponseWriter, r *http.Request) error {
	spec, err := decode[swarm.SecretSpec](r)
	if err != nil {
		return err
	}
	resp, err := h.control.CreateSecret(r.Context(), &api.CreateSecretRequest{Spec: convert.ParseSecretSpec(spec)})
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusCreated, swarm.SecretCreateResponse{ID: resp.GetSecret().GetId()})
}

func (h *Handler) updateSecret(_ http.ResponseWriter, r *http.Request) error {
	spec, base, err := decodeUpdate[swarm.SecretSpec](r)
	if err != nil {
		return err
	}
	old, err := h.findSecret(r.Context(), r.PathValue("id"))
	if err != nil {
		return err
	}
	_, err = h.control.UpdateSecret(r.Context(), &api.UpdateSecretRequest{SecretId: old.Id, SecretVersion: base, Spec: convert.ParseSecretSpec(spec)})
	return err
}

func (h *Handler) removeSecret(w http.ResponseWriter, r *http.Request) error {
	secret, err := h.findSecret(r.Context(), r.PathValue("id"))
	if err != nil {
		return err
	}
	_, err = h.control.RemoveSecret(r.Context(), &api.RemoveSecretRequest{SecretId: secret.Id})
	return noContent(w, err)
}
