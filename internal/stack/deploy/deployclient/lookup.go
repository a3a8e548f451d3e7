package deployclient

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/distribution/reference"
	"github.com/opencontainers/go-digest"

	"skep/api"
	"skep/api/skep"
	"skep/internal/images/registry"
	"skep/internal/service/converge"
	"skep/internal/service/describe"
)

// twoLookupsError is the error of a direct lookup, after the manager could not reach the registry.
type twoLookupsError struct {
	direct    error
	onManager string
}

func (e *twoLookupsError) Error() string {
	return e.direct.Error() + "; on the manager: " + e.onManager
}

func (e *twoLookupsError) Unwrap() error { return e.direct }

// imageLookup is a query for the digest and platforms of an image, and its result.
type imageLookup struct {
	// login is the encoded login that the nodes get, if any.
	login string
	// mayUseLocalLogin allows the user's login as a last resort. It is not sent to the manager.
	mayUseLocalLogin bool
	// knownDigest, if set, is a digest whose platforms the caller does not need.
	knownDigest string

	pinned    string
	platforms []*api.Platform
	err       error
	// denied means that err is the answer of the registry.
	denied bool
	// missing means that this answer is "not found" or "denied", and no fault of the registry.
	missing bool
}

// ResolveImage returns an image with its digest, and its platforms. login is the encoded one that the nodes get, if any.
// Without it, the user's own login is a last resort. manager may be nil.
func ResolveImage(ctx context.Context, manager skep.RegistriesClient, image, login string) (string, []*api.Platform, error) {
	l := imageLookup{login: login, mayUseLocalLogin: true}
	l.run(ctx, manager, image)
	return l.pinned, l.platforms, l.err
}

// hasSucceeded and hasFailed are both false for nil, an image that was not looked up.
func (l *imageLookup) hasSucceeded() bool { return l != nil && l.err == nil }

func (l *imageLookup) hasFailed() bool { return l != nil && l.err != nil }

// run looks up an image and stores the result in l. manager may be nil.
func (l *imageLookup) run(ctx context.Context, manager skep.RegistriesClient, image string) {
	name, err := reference.ParseNormalizedNamed(image)
	if err != nil {
		l.err = fmt.Errorf("image %q: %w", image, err)
		return
	}
	found, err := l.resolve(ctx, manager, name)
	if err != nil {
		l.err = err
		return
	}
	pinned, err := reference.WithDigest(reference.TagNameOnly(name), digest.Digest(found.Digest))
	if err != nil {
		l.err = err
		return
	}
	l.pinned = reference.FamiliarString(pinned)
	l.platforms = registry.PlacementPlatforms(found)
}

// resolve asks the manager, which has the stored logins and its engine's mirrors. It asks the registry
// itself if the manager cannot, because this machine may have another proxy, certificates or login.
func (l *imageLookup) resolve(
	ctx context.Context, manager skep.RegistriesClient, name reference.Named,
) (*skep.ResolveImageResponse, error) {
	login, given := registry.ParseLogin(l.login)
	request := &skep.ResolveImageRequest{Image: name.String(), RegistryAuth: l.login, KnownDigest: l.knownDigest}
	var found *skep.ResolveImageResponse
	if manager != nil {
		found, _ = manager.ResolveImage(ctx, request) // on a failure, the registry is asked from here
	}
	if found != nil && found.Error == "" {
		return found, nil
	}
	hasOtherLogin := false
	if l.mayUseLocalLogin && !given {
		local, err := registryLogin(name.String())
		if err != nil {
			return nil, err
		}
		login = registry.LoginOf(local)
		hasOtherLogin = !login.Empty()
	}
	wasRefused := found != nil && !found.Unreachable
	if wasRefused && !hasOtherLogin {
		l.denied, l.missing = true, found.Missing
		return nil, errors.New(found.Error)
	}
	direct, err := new(registry.Client).Resolve(ctx, name, login, l.knownDigest)
	if err == nil {
		return direct, nil
	}
	if registry.Unreachable(err) {
		return nil, err
	}
	l.denied, l.missing = true, registry.Missing(err)
	if found.GetUnreachable() {
		return nil, &twoLookupsError{direct: err, onManager: found.Error}
	}
	return nil, err
}

// cause returns the last part of the lookup's error, which does not name the image.
func (l *imageLookup) cause() string {
	err := l.err
	if both, ok := errors.AsType[*twoLookupsError](err); ok {
		err = both.direct
	}
	parts := strings.Split(err.Error(), ": ")
	return parts[len(parts)-1]
}

// uncheckedTags returns the images without a digest of their own whose lookup failed.
func uncheckedTags(lookups map[string]*imageLookup) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(lookups)), func(image string) bool {
		return lookups[image].err == nil || strings.Contains(image, "@")
	})
}

// lookUpImages fills in the lookups, a few at a time.
func lookUpImages(ctx context.Context, manager skep.RegistriesClient, lookups map[string]*imageLookup) {
	const concurrency = 8
	slots := make(chan struct{}, concurrency)
	var running sync.WaitGroup
	for image, lookup := range lookups {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			lookup.run(ctx, manager, image)
		})
	}
	running.Wait()
}

// lookupFailures returns one line for each reason why images could not be looked up.
func lookupFailures(lookups map[string]*imageLookup) (lines []string) {
	var causes []string
	imagesByCause := map[string][]string{}
	for _, image := range slices.Sorted(maps.Keys(lookups)) {
		if !lookups[image].hasFailed() {
			continue
		}
		cause := lookups[image].cause()
		if imagesByCause[cause] == nil {
			causes = append(causes, cause)
		}
		imagesByCause[cause] = append(imagesByCause[cause], image)
	}
	for _, cause := range causes {
		images := imagesByCause[cause]
		line := lookups[images[0]].err.Error()
		if len(images) > 1 {
			line += " (also " + describe.FirstFew(images[1:]) + ")"
		}
		lines = append(lines, line)
	}
	return lines
}

// loginAdvice returns a line for each registry that has refused a lookup.
func loginAdvice(lookups map[string]*imageLookup) (lines []string) {
	for _, image := range slices.Sorted(maps.Keys(lookups)) {
		if !lookups[image].denied {
			continue
		}
		if advice := converge.LoginAdvice(image, lookups[image].err.Error()); advice != "" && !slices.Contains(lines, advice) {
			lines = append(lines, advice)
		}
	}
	return lines
}
