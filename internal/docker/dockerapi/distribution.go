package dockerapi

import (
	"context"
	"net/http"
	"strings"

	"github.com/distribution/reference"
	"github.com/moby/moby/api/pkg/authconfig"

	"skep/internal/docker/registry"
)

// inspectDistribution resolves an image in its registry. It prefers the engine, which knows the
// host's registry certificates, mirrors and insecure registries.
func (h *Handler) inspectDistribution(w http.ResponseWriter, r *http.Request) error {
	image, ok := strings.CutSuffix(r.PathValue("path"), "/json")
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
	out, err := registry.Inspect(r.Context(), name, *auth)
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, out)
}
