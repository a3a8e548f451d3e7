package cli

import (
	"cmp"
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
	candidates := slices.DeleteFunc(slices.Clone(r.Services), func(s compose.Service) bool {
		name := s.Spec.Annotations.Name
		lookup := byService[name]
		takesNewest := lookup != nil && lookup.err == nil && lookup == byImage[s.Spec.Task.GetContainer().GetImage()]
		mayKeep := r.flags.keepTags && takesNewest && !r.asksForNewest(s) || r.flags.pullsNever()
		return !mayKeep || deployed[name] != nil || r.built[name]
	})
	earlier, err := r.composeImages(candidates)
	if err != nil {
		return err
	}
	lookups := map[string]*imageLookup{}
	for _, s := range candidates {
		c := s.Spec.Task.GetContainer()
		if images := earlier[s.Spec.Annotations.Name]; len(images) > 0 {
			lookups[images[0]] = &imageLookup{login: c.GetPullOptions().GetRegistryAuth()}
			if r.flags.pullsNever() {
				lookups[c.Image] = &imageLookup{login: c.GetPullOptions().GetRegistryAuth()}
			}
		}
	}
	lookUpImages(ctx, skep.NewRegistriesClient(a.conn.grpc), lookups)
	var kept []string
	for _, s := range candidates {
		name := s.Spec.Annotations.Name
		images, newest := earlier[name], cmp.Or(byService[name], lookups[s.Spec.Task.GetContainer().GetImage()])
		// A tag that no registry has may be built on the node, and must then be followed there.
		if len(images) == 0 || newest.err != nil || slices.Contains(images, newest.pinned) {
			continue
		}
		key, found := serviceKey(r.Name, name), lookups[images[0]]
		if found.denied {
			a.warn(fmt.Sprintf("the registry lacks the image that Compose has run for %s, so only the machine that ran it can start the service", key))
		}
		byService[name] = &imageLookup{pinned: images[0], platforms: found.platforms}
		kept = append(kept, key)
	}
	if len(kept) > 0 {
		a.note(fmt.Sprintf("the image that Compose has run is kept for %s, although the registry has another one; "+
			"to deploy that, run 'swarmctl up --pull always --no-deps %s'", strings.Join(kept, ", "), strings.Join(kept, " ")))
	}
	return ctx.Err()
}

// pullsNever reports whether the command is up or plan with --pull never. An engine still pulls a tag without a digest.
func (f *stackFlags) pullsNever() bool { return f.everyday && f.resolveImage == resolveNever }

// readComposeImages sets r.predecessors if r has a new service that may keep its image from Compose.
func (a *app) readComposeImages(ctx context.Context, r *stackRequest, deployed map[string]*api.ServiceSpec) error {
	hasNewService := slices.ContainsFunc(r.Services, func(s compose.Service) bool {
		return deployed[s.Spec.Annotations.Name] == nil && !r.built[s.Spec.Annotations.Name]
	})
	if keepsImages := r.flags.keepTags || r.flags.pullsNever(); !keepsImages || !hasNewService {
		return nil
	}
	listed, err := skep.NewPreparationsClient(a.conn.grpc).ListComposeImages(ctx, &skep.ListComposeImagesRequest{Stack: r.Name})
	if isUnimplemented(err) {
		return nil
	}
	r.predecessors = listed.GetPredecessors()
	return err
}

// composeImages returns, by the name of a service, the references with a digest to the image that it ran under Compose.
func (r *stackRequest) composeImages(services []compose.Service) (map[string][]string, error) {
	images := map[string][]string{}
	for _, s := range services {
		name, tag := s.Spec.Annotations.Name, s.Spec.Task.GetContainer().GetImage()
		digests, err := composeDigests(r.predecessors, name, tag)
		if err != nil {
			return nil, err
		}
		for _, digest := range digests {
			images[name] = append(images[name], tag+"@"+digest)
		}
	}
	return images, nil
}

// ranOtherImage reports whether the image that s has run under Compose differs from the one that holder has for that tag.
func (r *stackRequest) ranOtherImage(s compose.Service, holder *api.ServiceSpec) bool {
	tag := s.Spec.Task.GetContainer().GetImage()
	digest := deployedDigest(holder, tag)
	return digest != "" && slices.ContainsFunc(r.predecessors, func(p *skep.ComposePredecessor) bool {
		isOwn := swarmname.OfService(p.Project, p.Service) == s.Spec.Annotations.Name
		return isOwn && p.Tag == tag && !slices.Contains(p.Digests, digest)
	})
}

// asksForNewest reports whether the pull_policy of s, or of another service with its tag, asks for the newest image.
func (r *stackRequest) asksForNewest(s compose.Service) bool {
	return !r.flags.onlyMissing && slices.ContainsFunc(r.Services, func(other compose.Service) bool {
		return other.PullsImage && sameImageLabel(other.Spec, s.Spec)
	})
}

// composeDigests returns the digests that a tag has had for the service of that name, or else for the other services if
// they agree. It fails if that service has run different images on several machines.
func composeDigests(predecessors []*skep.ComposePredecessor, name, tag string) ([]string, error) {
	var own, other []string
	othersAgree := true
	for _, p := range predecessors {
		agreesWith := func(known []string) bool {
			return known == nil || slices.ContainsFunc(p.Digests, func(digest string) bool { return slices.Contains(known, digest) })
		}
		switch {
		case p.Tag != tag:
		case swarmname.OfService(p.Project, p.Service) != name:
			othersAgree = othersAgree && agreesWith(other)
			other = p.Digests
		case agreesWith(own):
			own = p.Digests
		default:
			return nil, fmt.Errorf("service %s has run under Compose on several machines, with different images of %s: %s and %s\n"+
				"Nothing was changed. Write its image as %[2]s@DIGEST, with the digest that 'docker image ls --digests' shows on the machine "+
				"with its data; or take the newest with 'swarmctl up --pull always --no-deps %[1]s'",
				p.Service, tag, own[0], p.Digests[0])
		}
	}
	if own == nil && othersAgree {
		return other, nil
	}
	return own, nil
}
