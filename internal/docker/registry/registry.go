package registry

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/registry"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"oras.land/oras-go/v2/content"
	"oras.land/oras-go/v2/errdef"
	"oras.land/oras-go/v2/registry/remote"
	"oras.land/oras-go/v2/registry/remote/auth"
	"oras.land/oras-go/v2/registry/remote/errcode"

	"skep/model"
)

const (
	timeout = 30 * time.Second
	// maxDocument limits the size of a manifest or image config.
	maxDocument = 4 << 20
)

// Inspect resolves an image. The error has kind NotFound if the image does not exist, and Denied if
// the registry requires other credentials.
func Inspect(ctx context.Context, image reference.Named, creds registry.AuthConfig) (registry.DistributionInspect, error) {
	repo, err := remote.NewRepository(reference.TagNameOnly(image).String())
	if err != nil {
		return registry.DistributionInspect{}, model.Errorf(model.Invalid, "image %s: %w", image, err)
	}
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment}
	defer transport.CloseIdleConnections()
	repo.Client = &auth.Client{
		Client: &http.Client{Transport: transport},
		Cache:  auth.NewCache(),
		Credential: auth.StaticCredential(repo.Reference.Registry, auth.Credential{
			Username: creds.Username, Password: creds.Password, RefreshToken: creds.IdentityToken, AccessToken: creds.RegistryToken,
		}),
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	out, err := inspect(ctx, repo)
	if errors.Is(err, http.ErrSchemeMismatch) && isLoopback(repo.Reference.Registry) {
		repo.PlainHTTP = true
		out, err = inspect(ctx, repo)
	}
	if err != nil {
		return out, model.Errorf(kindOf(err), "look up image %s: %w", reference.FamiliarString(image), err)
	}
	return out, nil
}

func inspect(ctx context.Context, repo *remote.Repository) (out registry.DistributionInspect, err error) {
	var body io.ReadCloser
	if out.Descriptor, body, err = repo.FetchReference(ctx, repo.Reference.Reference); err != nil {
		return out, err
	}
	// An index lists its platforms. A single manifest has its platform in the image config.
	manifest, err := decode[struct {
		Manifests []ocispec.Descriptor
		Config    *ocispec.Descriptor
	}](body, out.Descriptor)
	for _, m := range manifest.Manifests {
		if m.Platform != nil {
			out.Platforms = append(out.Platforms, *m.Platform)
		}
	}
	if err != nil || manifest.Config == nil {
		return out, err
	}
	if err := manifest.Config.Digest.Validate(); err != nil {
		return out, err
	}
	if body, err = repo.Fetch(ctx, *manifest.Config); err != nil {
		return out, err
	}
	platform, err := decode[ocispec.Platform](body, *manifest.Config)
	if platform.OS != "" || platform.Architecture != "" {
		out.Platforms = append(out.Platforms, platform)
	}
	return out, err
}

// decode verifies a JSON document against its descriptor and closes body.
func decode[T any](body io.ReadCloser, d ocispec.Descriptor) (v T, err error) {
	defer body.Close()
	if d.Size > maxDocument {
		return v, fmt.Errorf("%s exceeds the limit of %d MiB", d.Digest, maxDocument>>20)
	}
	data, err := content.ReadAll(body, d)
	if err == nil {
		err = json.Unmarshal(data, &v)
	}
	return v, err
}

func isLoopback(hostPort string) bool {
	host := (&url.URL{Host: hostPort}).Hostname()
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}

func kindOf(err error) model.Kind {
	resp, ok := errors.AsType[*errcode.ErrorResponse](err)
	switch {
	case errors.Is(err, errdef.ErrNotFound):
		return model.NotFound
	case errors.Is(err, auth.ErrBasicCredentialNotFound), ok && (resp.StatusCode == http.StatusUnauthorized || resp.StatusCode == http.StatusForbidden):
		return model.Denied
	}
	return model.Internal
}
