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
	"skep/internal/volumes/claims"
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
		takesNewest := lookup != nil && lookup == byImage[s.Spec.Task.GetContainer().GetImage()]
		mayKeep := r.flags.keepTags && takesNewest && !r.asksForNewest(s) || r.flags.pullsNever()
		return !mayKeep || deployed[name] != nil || r.built[name]
	})
	earlier, err := r.composeImages(candidates)
	if err != nil {
		return err
	}
	lookups := map[string]*imageLookup{}
	for _, s := range candidates {
		name, c := s.Spec.Annotations.Name, s.Spec.Task.GetContainer()
		tagLookupFailed := byService[name] != nil && byService[name].err != nil
		if images := earlier[name]; len(images) > 0 && !tagLookupFailed {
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
		digests, err := composeDigests(r.predecessors, r.Name, s.Spec)
		if err != nil {
			return nil, err
		}
		for _, digest := range digests {
			images[name] = append(images[name], tag+"@"+digest)
		}
	}
	return images, nil
}

// mayHaveRunOtherImage reports whether the image that s has run under Compose is in doubt, or differs from the one that
// holder has for that tag.
func (r *stackRequest) mayHaveRunOtherImage(s compose.Service, holder *api.ServiceSpec) bool {
	ran, doubt := composeDigests(r.predecessors, r.Name, s.Spec)
	held := deployedDigest(holder, s.Spec.Task.GetContainer().GetImage())
	differs := held != "" && len(ran) > 0 && !slices.Contains(ran, held)
	return doubt != nil || differs
}

// asksForNewest reports whether the pull_policy of s, or of another service with its tag, asks for the newest image.
func (r *stackRequest) asksForNewest(s compose.Service) bool {
	return !r.flags.onlyMissing && slices.ContainsFunc(r.Services, func(other compose.Service) bool {
		return other.PullsImage && sameImageLabel(other.Spec, s.Spec)
	})
}

// composeDigests returns the digests of the image that a service has run under Compose. A service that Compose has not run
// may have been renamed, so it gets the image that its tag had for the project's other services. The error is a refusal:
// there are several such images, and a guess could start the wrong one on data.
func composeDigests(predecessors []*skep.ComposePredecessor, stack string, spec *api.ServiceSpec) ([]string, error) {
	name, tag := spec.Annotations.Name, spec.Task.GetContainer().GetImage()
	var own, others []*skep.ComposePredecessor
	for _, p := range predecessors {
		switch {
		case p.Tag != tag:
		case swarmname.OfService(stack, p.Service) == name:
			own = append(own, p)
		case p.Project == stack:
			others = append(others, p)
		}
	}
	candidates := own
	if len(own) == 0 {
		candidates = others
	}
	if len(candidates) == 0 {
		return nil, nil
	}
	first := candidates[0]
	differing := slices.IndexFunc(candidates, func(p *skep.ComposePredecessor) bool { return !haveSameImage(first, p) })
	switch {
	case differing < 0:
		return first.Digests, nil
	case len(own) == 0 && !writesData(spec):
		return nil, nil
	}
	// Advice to take the newest image would also upgrade the other services with this tag that have yet to move.
	return nil, fmt.Errorf("service %s may have run several images of %s under Compose, such as %s or %s\n"+
		"Nothing was changed. Write its image as %[2]s@DIGEST, with the digest of the image that last wrote its data; "+
		"'docker image ls --digests' shows it on the machine with that data. If it has no data yet, either one will do. "+
		"You can remove the digest after that deploy",
		serviceKey(stack, name), tag, describeImage(first), describeImage(candidates[differing]))
}

func haveSameImage(a, b *skep.ComposePredecessor) bool {
	return slices.ContainsFunc(a.Digests, func(digest string) bool { return slices.Contains(b.Digests, digest) })
}

func describeImage(p *skep.ComposePredecessor) string {
	return fmt.Sprintf("%s (service %s of project %s)", p.Digests[0], p.Service, p.Project)
}

// writesData reports whether a service can write to a named volume or a folder.
func writesData(spec *api.ServiceSpec) bool {
	svc := &api.Service{Spec: spec}
	return claims.WritesLastingData(svc, claims.FirstTask(svc))
}
