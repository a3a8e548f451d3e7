package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/distribution/reference"
	"github.com/opencontainers/go-digest"
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/docker/registry"
	"skep/internal/workload/converge"
)

// onTheManager separates the error of a direct lookup from that of the manager's.
const onTheManager = "; on the manager: "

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
	if l.err = err; err == nil {
		l.pinned, l.platforms = reference.FamiliarString(pinned), placementPlatforms(found)
	}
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
	if found != nil && !found.Unreachable && !hasOtherLogin {
		l.denied, l.missing = true, found.Missing
		return nil, errors.New(found.Error)
	}
	direct, err := new(registry.Client).Resolve(ctx, name, login, l.knownDigest)
	l.denied = err != nil && !registry.Unreachable(err)
	l.missing = l.denied && registry.Missing(err)
	if err != nil && found.GetUnreachable() && !registry.Unreachable(err) {
		err = fmt.Errorf("%w%s%s", err, onTheManager, found.Error)
	}
	return direct, err
}

// cause returns the last part of the lookup's error, which does not name the image.
func (l *imageLookup) cause() string {
	message, _, _ := strings.Cut(l.err.Error(), onTheManager)
	parts := strings.Split(message, ": ")
	return parts[len(parts)-1]
}

// placementPlatforms returns the platforms of an image as placement constraints.
func placementPlatforms(found *skep.ResolveImageResponse) []*api.Platform {
	var platforms []*api.Platform
	for _, p := range found.Platforms {
		platform := &api.Platform{Os: p.Os, Architecture: p.Architecture}
		if p.Architecture == "arm" {
			platform.Architecture = "" // nodes report variants such as armv7l, which "arm" would not match
		}
		attestation := p.Os == "unknown"
		listed := slices.ContainsFunc(platforms, func(have *api.Platform) bool { return proto.Equal(have, platform) })
		if !attestation && !listed {
			platforms = append(platforms, platform)
		}
	}
	return platforms
}

// uncheckedTags returns the images without a digest of their own whose lookup failed.
func uncheckedTags(lookups map[string]*imageLookup) []string {
	return slices.DeleteFunc(sortedKeys(lookups), func(image string) bool {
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

// loginAdvice returns a line for each registry that has refused a lookup.
func loginAdvice(lookups map[string]*imageLookup) (lines []string) {
	for _, image := range sortedKeys(lookups) {
		if !lookups[image].denied {
			continue
		}
		if advice := converge.LoginAdvice(image, lookups[image].err.Error()); advice != "" && !slices.Contains(lines, advice) {
			lines = append(lines, advice)
		}
	}
	return lines
}
