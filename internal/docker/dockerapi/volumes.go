package dockerapi

import (
	"context"
	"net/http"

	"github.com/moby/moby/api/types/volume"
	"github.com/moby/moby/client/pkg/versions"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/internal/engine/convert"
)

// hasClusterVolumes reports whether the request's API version includes cluster volumes.
func hasClusterVolumes(ctx context.Context) bool {
	return versions.GreaterThanOrEqualTo(apiVersion(ctx), "1.42")
}

func (h *Handler) selectVolumes(ctx context.Context, s selector) ([]*api.Volume, error) {
	resp, err := h.control.ListVolumes(ctx, &api.ListVolumesRequest{Filters: &api.ListVolumesRequest_Filters{Names: s.names, IdPrefixes: s.idPrefixes}})
	return resp.GetVolumes(), err
}

func (h *Handler) findVolume(ctx context.Context, ref string) (*api.Volume, error) {
	return find(ctx, "volume", ref, func() (*api.Volume, error) {
		resp, err := h.control.GetVolume(ctx, &api.GetVolumeRequest{VolumeId: ref})
		return resp.GetVolume(), err
	}, h.selectVolumes)
}

type volumeList struct {
	Volumes  []verbatim[volume.Volume]
	Warnings []string
}

// listVolumes merges both sources. An unavailable one becomes a warning.
func (h *Handler) listVolumes(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	f, err := parseFilters(r, "dangling", "driver", "label", "name")
	if err != nil {
		return err
	}
	if err := f.checkBool("dangling"); err != nil {
		return err
	}
	out, err := getFromEngine[volumeList](ctx, h.engine, "/volumes", r.URL.Query())
	if h.unavailable(ctx, err) {
		out.Warnings = append(out.Warnings, err.Error())
	} else if err != nil && h.engine != nil {
		return err
	}
	if out.Volumes == nil {
		out.Volumes = []verbatim[volume.Volume]{}
	}
	if hasClusterVolumes(ctx) {
		shared, err := h.selectVolumes(ctx, selector{})
		if err != nil {
			out.Warnings = append(out.Warnings, "cluster volumes are not listed: "+status.Convert(err).Message())
		}
		for _, v := range shared {
			// A cluster volume is never dangling, which keeps it away from local cleanup scripts.
			v := convert.Volume(v)
			if f.matchPattern("name", v.Name) && f.match("driver", v.Driver) && f.matchLabels("label", v.Labels) && f.matchBool("dangling", false) {
				out.Volumes = append(out.Volumes, verbatim[volume.Volume]{value: v})
			}
		}
	}
	return writeJSON(w, http.StatusOK, out)
}

// locateVolume returns the cluster volume named in the path, or nil if the request is for the
// engine. A local volume hides a cluster volume of the same name.
func (h *Handler) locateVolume(r *http.Request) (*api.Volume, error) {
	ctx, ref := r.Context(), r.PathValue("id")
	_, localErr := getFromEngine[struct{}](ctx, h.engine, r.URL.Path, nil)
	if localErr == nil || !hasClusterVolumes(ctx) {
		return nil, nil
	}
	v, err := h.findVolume(ctx, ref)
	if isNotFound(err) || h.engine != nil && h.unavailable(ctx, err) {
		return nil, nil
	}
	if r.Method == http.MethodDelete && !isNotFound(localErr) && v.GetId() != ref {
		return nil, localErr // the client may have meant a local volume
	}
	return v, err
}

func (h *Handler) inspectVolume(w http.ResponseWriter, r *http.Request) error {
	v, err := h.locateVolume(r)
	if err != nil {
		return err
	}
	if v == nil {
		return h.passThrough(w, r)
	}
	return writeJSON(w, http.StatusOK, convert.Volume(v))
}

func (h *Handler) removeVolume(w http.ResponseWriter, r *http.Request) error {
	v, err := h.locateVolume(r)
	if err != nil {
		return err
	}
	if v == nil {
		return h.passThrough(w, r)
	}
	_, err = h.control.RemoveVolume(r.Context(), &api.RemoveVolumeRequest{VolumeId: v.Id, Force: boolParam(r, "force")})
	return noContent(w, err)
}

func (h *Handler) createVolume(w http.ResponseWriter, r *http.Request) error {
	body, err := decode[volume.CreateRequest](r)
	if err != nil {
		return err
	}
	if body.ClusterVolumeSpec == nil {
		return h.passThrough(w, r)
	}
	spec, err := convert.ParseVolumeSpec(body)
	if err != nil {
		return err
	}
	for _, s := range spec.Secrets {
		secret, err := h.findSecret(r.Context(), s.Secret)
		if err != nil {
			return err
		}
		s.Secret = secret.Id
	}
	resp, err := h.control.CreateVolume(r.Context(), &api.CreateVolumeRequest{Spec: spec})
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusCreated, convert.Volume(resp.Volume))
}

func (h *Handler) updateVolume(_ http.ResponseWriter, r *http.Request) error {
	body, base, err := decodeUpdate[struct{ Spec volume.ClusterVolumeSpec }](r)
	if err != nil {
		return err
	}
	old, err := h.findVolume(r.Context(), r.PathValue("id"))
	if err != nil {
		return err
	}
	spec, err := convert.ParseVolumeUpdate(old.Spec, body.Spec)
	if err != nil {
		return err
	}
	_, err = h.control.UpdateVolume(r.Context(), &api.UpdateVolumeRequest{VolumeId: old.Id, VolumeVersion: base, Spec: spec})
	return err
}
