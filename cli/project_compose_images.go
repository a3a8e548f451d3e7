package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/compose"
	"skep/internal/state/swarmname"
)

// This file keeps a move from Compose from upgrading an image, which may convert a database's files for good.

// keepComposeImages gives each new service the image that its tag has had under Compose. It follows keepUnchangedTags,
// and replaces lookups in byService in the same way.
func (a *app) keepComposeImages(ctx context.Context, r *stackRequest, deployed map[string]*api.ServiceSpec,
	byService, byImage map[string]*imageLookup,
) error {
	looksUpNoTag := r.flags.everyday && r.flags.resolveImage == resolveNever // the engine would still pull the tag
	candidates := slices.DeleteFunc(slices.Clone(r.Services), func(s compose.Service) bool {
		name := s.Spec.Annotations.Name
		if deployed[name] != nil || r.built[name] {
			return true
		}
		lookup := byService[name]
		takesNewest := lookup != nil && lookup.err == nil && lookup == byImage[s.Spec.Task.GetContainer().GetImage()]
		keepsTag := r.flags.keepTags && takesNewest && !r.asksForNewest(s)
		return !keepsTag && !looksUpNoTag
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
		digests, err := composeDigests(listed.Predecessors, name, tag)
		if err != nil {
			return err
		}
		isNewest := func(digest string) bool { return newest != nil && strings.HasSuffix(newest.pinned, "@"+digest) }
		if len(digests) == 0 || slices.ContainsFunc(digests, isNewest) {
			continue
		}
		image := tag + "@" + digests[0]
		earlier := &imageLookup{login: s.Spec.Task.GetContainer().GetPullOptions().GetRegistryAuth()}
		earlier.run(ctx, skep.NewRegistriesClient(a.conn.grpc), image)
		if looksUpNoTag && earlier.err != nil { // it may have been built on the node, whose tag is then to be followed
			continue
		}
		if earlier.denied {
			a.warn(fmt.Sprintf("the registry lacks the image that Compose has run for %s, so only the machine that ran it can start the service", key))
		}
		byService[name] = &imageLookup{pinned: image, platforms: earlier.platforms}
		kept = append(kept, key)
	}
	if len(kept) > 0 && !looksUpNoTag {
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

// composeDigests returns the digests that a tag has had for the service of that name, or else for another service.
// It fails if that service has run different images on several machines.
func composeDigests(predecessors []*skep.ComposePredecessor, name, tag string) ([]string, error) {
	var own, other []string
	for _, p := range predecessors {
		agrees := own == nil || slices.ContainsFunc(p.Digests, func(digest string) bool { return slices.Contains(own, digest) })
		switch {
		case p.Tag != tag:
		case swarmname.OfService(p.Project, p.Service) != name:
			other = p.Digests
		case agrees:
			own = p.Digests
		default:
			return nil, fmt.Errorf("service %s has run under Compose on several machines, with different images of %s: %s and %s\n"+
				"Nothing was changed. Write the image that fits its data as %[2]s@DIGEST, or take the newest with --pull always",
				p.Service, tag, own[0], p.Digests[0])
		}
	}
	if own == nil {
		return other, nil
	}
	return own, nil
}
