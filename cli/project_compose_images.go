package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/compose"
)

// This file keeps a move from Compose from upgrading an image, which may convert a database's files for good.

// keepComposeImages gives each new service the image that its tag has had under Compose. It follows keepUnchangedTags,
// and replaces lookups in byService in the same way.
func (a *app) keepComposeImages(ctx context.Context, r *stackRequest, deployed map[string]*api.ServiceSpec,
	byService, byImage map[string]*imageLookup,
) error {
	candidates := slices.DeleteFunc(slices.Clone(r.Services), func(s compose.Service) bool {
		name := s.Spec.Annotations.Name
		lookup := byService[name]
		takesNewest := lookup != nil && lookup.err == nil && lookup == byImage[s.Spec.Task.GetContainer().GetImage()]
		return !takesNewest || deployed[name] != nil || r.asksForNewest(s)
	})
	if len(candidates) == 0 {
		return nil
	}
	listed, err := skep.NewPreparationsClient(a.conn.grpc).ListComposeImages(ctx, &skep.ListComposeImagesRequest{Stack: r.Name})
	if isUnimplemented(err) {
		return nil
	}
	if err != nil {
		return err
	}
	var kept []string
	for _, s := range candidates {
		name, tag := s.Spec.Annotations.Name, s.Spec.Task.GetContainer().GetImage()
		key, newest := serviceKey(r.Name, name), byService[name]
		digests := composeDigests(listed.Predecessors, key, tag)
		isNewest := func(digest string) bool { return strings.HasSuffix(newest.pinned, "@"+digest) }
		if len(digests) == 0 || slices.ContainsFunc(digests, isNewest) {
			continue
		}
		image := tag + "@" + digests[0]
		earlier := &imageLookup{login: newest.login}
		if earlier.run(ctx, skep.NewRegistriesClient(a.conn.grpc), image); earlier.denied {
			a.warn(fmt.Sprintf("the registry does not have the image that Compose has run for %s, so only the machine that ran it can start the service", key))
		}
		byService[name] = &imageLookup{pinned: image, platforms: earlier.platforms}
		kept = append(kept, key)
	}
	if len(kept) > 0 {
		a.note(fmt.Sprintf("the image that Compose has run is kept for %s, although the registry has another one; "+
			"to deploy that, run 'swarmctl up --pull always --no-deps %s'", strings.Join(kept, ", "), strings.Join(kept, " ")))
	}
	return nil
}

// asksForNewest reports whether the pull_policy of s, or of another service with its tag, asks for the newest image.
func (r *stackRequest) asksForNewest(s compose.Service) bool {
	return !r.flags.onlyMissing && slices.ContainsFunc(r.Services, func(other compose.Service) bool {
		return other.PullsImage && sameImageLabel(other.Spec, s.Spec)
	})
}

// composeDigests returns the digests that a tag has had for the service with that key, or else for another service.
func composeDigests(predecessors []*skep.ComposePredecessor, key, tag string) (digests []string) {
	for _, p := range predecessors {
		if p.Tag == tag && (p.Service == key || digests == nil) {
			digests = p.Digests
		}
	}
	return digests
}
