package registry

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/registry"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"oras.land/oras-go/v2/content"
	"oras.land/oras-go/v2/errdef"
	orasregistry "oras.land/oras-go/v2/registry"
	"oras.land/oras-go/v2/registry/remote"
	"oras.land/oras-go/v2/registry/remote/auth"
	"oras.land/oras-go/v2/registry/remote/errcode"

	"skep/api/skep"
	"skep/internal/sys/dockerversion"
	"skep/model"
)

const (
	timeout       = 30 * time.Second
	loginTimeout  = 10 * time.Second
	mirrorTimeout = 10 * time.Second
	// connectTimeout applies if the engine can be asked instead. Where only the engine knows the proxy, a
	// firewall often drops direct connections without an answer.
	connectTimeout = 3 * time.Second
	// maxDocument limits the size of a manifest or image config.
	maxDocument = 4 << 20
	// maxRemembered limits the digests whose platforms or manifests a Client keeps.
	maxRemembered = 1000
	// anyDigest is the known digest of a caller that needs no platforms.
	anyDigest = "*"
)

// Client queries registries. The zero value is ready for use.
type Client struct {
	// Settings, if set, returns the engine's current settings.
	Settings func(context.Context) Settings
	// Engine, if set, is the address of a Docker Engine that repeats each request that fails.
	Engine string

	mu sync.Mutex
	// platforms is keyed by digest.
	platforms map[string][]ocispec.Platform
	// indexes holds the manifests of each index, by its digest.
	indexes map[string][]ocispec.Descriptor
}

func (c *Client) settings(ctx context.Context) Settings {
	if c.Settings == nil {
		return Settings{}
	}
	return c.Settings(ctx)
}

// mayAskEngine reports whether the engine may repeat a request that has failed. An older engine would send the login
// to any address of a partly insecure registry, in cleartext or without verifying it.
func (c *Client) mayAskEngine(s Settings, e endpoint) bool {
	wouldLeak := e.partlyInsecure && !dockerversion.NeedsAllAddressesInsecure(s.Version)
	return c.Engine != "" && !wouldLeak
}

// Check asks a registry whether it accepts a login. The error has kind Denied if it does not.
func (c *Client) Check(ctx context.Context, host string, login Login) error {
	ping := func(ctx context.Context, r *remote.Registry) error { return r.Ping(ctx) }
	settings := c.settings(ctx)
	e := settings.endpoint(ctx, host)
	err := c.call(ctx, e, loginTimeout, login, ping)
	if err == nil {
		return nil
	}
	kind := kindOf(err)
	// An engine cannot try a registry token. A refused login is not repeated, which could lock its account.
	if c.mayAskEngine(settings, e) && login.RegistryToken == "" && kind != model.Denied {
		ofEngine := c.checkOnEngine(ctx, host, login)
		if ofEngine == nil {
			return nil
		}
		kind, err = moreTelling(err, ofEngine)
	}
	return model.Errorf(kind, "log in to %s: %w", host, err)
}

// Resolve is like [Client.Inspect], but returns the API's message.
func (c *Client) Resolve(
	ctx context.Context, image reference.Named, login Login, knownDigest string,
) (*skep.ResolveImageResponse, error) {
	found, err := c.Inspect(ctx, image, login, knownDigest)
	if err != nil {
		return nil, err
	}
	d := found.Descriptor
	response := &skep.ResolveImageResponse{Digest: d.Digest.String(), MediaType: d.MediaType, Size: d.Size}
	for _, p := range found.Platforms {
		response.Platforms = append(response.Platforms,
			&skep.ResolveImageResponse_Platform{Os: p.OS, Architecture: p.Architecture, Variant: p.Variant})
	}
	return response, nil
}

// Inspect looks up an image in its registry's mirrors, which do not get the login, then in the registry,
// and last through the engine. It may omit the platforms if the image has knownDigest. The error has kind
// NotFound if the image does not exist, and Denied if the registry requires other credentials.
func (c *Client) Inspect(
	ctx context.Context, image reference.Named, login Login, knownDigest string,
) (out registry.DistributionInspect, err error) {
	ref, err := orasregistry.ParseReference(reference.TagNameOnly(image).String())
	if err != nil {
		return out, model.Errorf(model.Invalid, "image %s: %w", image, err)
	}
	lookUp := func(ctx context.Context, r *remote.Registry) error {
		repo, err := r.Repository(ctx, ref.Repository)
		if err == nil {
			out, err = c.lookUp(ctx, repo, ref.Reference, knownDigest)
		}
		return err
	}
	settings := c.settings(ctx)
	for _, mirror := range settings.mirrors(ctx, ref.Registry) {
		if c.call(ctx, mirror, mirrorTimeout, Login{}, lookUp) == nil {
			return out, nil
		}
	}
	e := settings.endpoint(ctx, ref.Registry)
	if err = c.call(ctx, e, timeout, login, lookUp); err == nil {
		return out, nil
	}
	kind := kindOf(err)
	// Sending a refused login again could lock the account.
	refused := login != Login{} && statusOf(err) == http.StatusUnauthorized
	if c.mayAskEngine(settings, e) && !refused {
		found, ofEngine := c.inspectOnEngine(ctx, image, login)
		if ofEngine == nil {
			return found, nil
		}
		kind, err = moreTelling(err, ofEngine)
	}
	return out, model.Errorf(kind, "look up image %s: %w", reference.FamiliarString(image), err)
}

// call runs f with a connection to e.
func (c *Client) call(
	ctx context.Context, e endpoint, limit time.Duration, login Login, f func(context.Context, *remote.Registry) error,
) error {
	r, err := remote.NewRegistry(e.host)
	if err != nil {
		return err
	}
	transport := &http.Transport{
		Proxy: http.ProxyFromEnvironment, TLSClientConfig: &tls.Config{InsecureSkipVerify: e.insecure},
	}
	if c.Engine != "" {
		transport.DialContext = (&net.Dialer{Timeout: connectTimeout}).DialContext
	}
	defer transport.CloseIdleConnections()
	r.PlainHTTP = e.plainHTTP
	r.Client = tolerantClient{&auth.Client{
		Client: &http.Client{Transport: withRetries(transport)},
		Cache:  auth.NewCache(),
		Credential: auth.StaticCredential(e.host, auth.Credential{
			Username: login.Username, Password: login.Password,
			RefreshToken: login.IdentityToken, AccessToken: login.RegistryToken,
		}),
	}}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	if err = f(ctx, r); e.insecure && errors.Is(err, http.ErrSchemeMismatch) {
		r.PlainHTTP = true
		err = f(ctx, r)
	}
	noAnswer := err != nil && statusOf(err) == 0
	if noAnswer && e.partlyInsecure {
		return fmt.Errorf("%w; only some of its addresses count as insecure, so it needs a trusted certificate, "+
			"or its name in the insecure-registries of the manager's engine", err)
	}
	return err
}

// lookUp resolves a tag or digest with a HEAD request, which Docker Hub does not count as a pull. It
// downloads the manifest only for platforms that are not known yet, or if the registry does not support HEAD.
func (c *Client) lookUp(
	ctx context.Context, repo orasregistry.Repository, ref, knownDigest string,
) (out registry.DistributionInspect, err error) {
	out.Descriptor, err = repo.Resolve(ctx, ref)
	switch {
	case err == nil:
		ref = out.Descriptor.Digest.String()
		var remembered bool
		if out.Platforms, remembered = c.remembered(ref); remembered || ref == knownDigest || knownDigest == anyDigest {
			return out, nil
		}
	case kindOf(err) != model.Internal, Unreachable(err), statusOf(err) == http.StatusTooManyRequests:
		return out, err
	}
	if out, err = c.inspect(ctx, repo, ref); err == nil {
		c.remember(out)
	}
	return out, err
}

func (c *Client) remembered(digest string) ([]ocispec.Platform, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	platforms, ok := c.platforms[digest]
	return platforms, ok
}

func (c *Client) remember(found registry.DistributionInspect) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.platforms == nil || len(c.platforms) >= maxRemembered {
		c.platforms = map[string][]ocispec.Platform{}
	}
	c.platforms[found.Descriptor.Digest.String()] = found.Platforms
}

func (c *Client) inspect(
	ctx context.Context, repo orasregistry.Repository, ref string,
) (out registry.DistributionInspect, err error) {
	var body io.ReadCloser
	if out.Descriptor, body, err = repo.FetchReference(ctx, ref); err != nil {
		return out, err
	}
	// An index lists its platforms. A single manifest has its platform in the image config.
	manifest, err := decode[struct {
		Manifests []ocispec.Descriptor
		Config    *ocispec.Descriptor
	}](body, out.Descriptor)
	if err == nil && len(manifest.Manifests) > 0 {
		c.rememberIndex(out.Descriptor, manifest.Manifests)
	}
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

// Unreachable reports whether err means that a registry sent no response.
func Unreachable(err error) bool {
	_, ok := errors.AsType[*url.Error](err)
	return ok
}

// Missing reports whether a registry has answered a lookup with "not found" or "denied". Many deny access to an image
// that does not exist.
func Missing(err error) bool {
	kind := model.KindOf(err)
	return kind == model.NotFound || kind == model.Denied
}

// statusOf returns the HTTP status with which a registry rejected a request, or 0.
func statusOf(err error) int {
	if response, ok := errors.AsType[*errcode.ErrorResponse](err); ok {
		return response.StatusCode
	}
	return 0
}

func kindOf(err error) model.Kind {
	switch status := statusOf(err); {
	case errors.Is(err, errdef.ErrNotFound):
		return model.NotFound
	case errors.Is(err, auth.ErrBasicCredentialNotFound),
		status == http.StatusUnauthorized, status == http.StatusForbidden:
		return model.Denied
	}
	return model.Internal
}
