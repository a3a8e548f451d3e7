package dockerapi

import (
	"context"
	"net/http"
	"strings"

	"github.com/distribution/reference"
	"github.com/moby/moby/api/pkg/authconfig"
	registrytypes "github.com/moby/moby/api/types/registry"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skep/api/skep"
	"skep/internal/images/registry"
)

// inspectDistribution resolves an image in its registry. Unless a stored login applies, it prefers the
// engine, which knows the host's registry certificates.
func (h *Handler) inspectDistribution(w http.ResponseWriter, r *http.Request) error {
	image, ok := strings.CutSuffix(r.PathValue("path"), "/json")
	if ok {
		if out, found := h.resolveWithStoredLogin(r, image); found {
			return writeJSON(w, http.StatusOK, out)
		}
	}
	if !ok || h.engine != nil {
		// The format is the same in all API versions. Dropping the client's lets it pin the images of
		// its services even if it is too old for the engine.
		return h.passThrough(w, r.WithContext(context.WithValue(r.Context(), versionKey{}, "")))
	}
	name, err := reference.ParseNormalizedNamed(image)
	if err != nil {
		return invalid("%.300v", err)
	}
	auth, err := authconfig.Decode(r.Header.Get(registryAuthHeader))
	if err != nil {
		return invalid("invalid %s header: expected base64url-encoded JSON", registryAuthHeader)
	}
	out, err := new(registry.Client).Inspect(r.Context(), name, registry.LoginOf(*auth), "")
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, out)
}

// resolveWithStoredLogin has the manager resolve an image for a client that sends no login of its own.
func (h *Handler) resolveWithStoredLogin(r *http.Request, image string) (registrytypes.DistributionInspect, bool) {
	var out registrytypes.DistributionInspect
	if _, given := registry.ParseLogin(r.Header.Get(registryAuthHeader)); given {
		return out, false
	}
	request := &skep.ResolveImageRequest{Image: image, RequireStoredLogin: true}
	found, err := skep.NewRegistriesClient(h.conn).ResolveImage(r.Context(), request)
	if err != nil || found.Error != "" {
		return out, false
	}
	out.Descriptor = ocispec.Descriptor{
		MediaType: found.MediaType, Digest: digest.Digest(found.Digest), Size: found.Size,
	}
	for _, p := range found.Platforms {
		platform := ocispec.Platform{OS: p.Os, Architecture: p.Architecture, Variant: p.Variant}
		out.Platforms = append(out.Platforms, platform)
	}
	return out, true
}
