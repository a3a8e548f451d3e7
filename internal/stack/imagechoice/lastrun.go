package imagechoice

import (
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state/swarmname"
	"skep/internal/volumes/claims"
)

// This file keeps a move from Compose from upgrading an image, which may convert a database's files for good.

func (s situation) mayKeepComposeImage() bool {
	if s.deployed != nil {
		return false
	}
	asksForNewest := s.Mode == Keep && s.sharesPulledTag()
	return s.Mode == PullNever || s.keepsTags() && !asksForNewest && !s.followsHolder()
}

// keepsComposeImage does not hold for a tag that no registry has. That may be built on the node, and must be followed there.
func (s situation) keepsComposeImage() bool {
	digests, _ := s.composeDigests()
	_, newest, isResolved := strings.Cut(s.Lookups[s.tag].Image, "@")
	return s.mayKeepComposeImage() && len(digests) > 0 && isResolved && !slices.Contains(digests, newest)
}

func (s situation) composeImage() (string, []*api.Platform) {
	digests, _ := s.composeDigests()
	image := s.tag + "@" + digests[0]
	return image, s.Lookups[image].Platforms
}

// mayHaveRunOtherImageThan reports whether the image that a new service has run under Compose is in doubt, or differs
// from the one that holder has for its tag.
func (s situation) mayHaveRunOtherImageThan(holder *api.ServiceSpec) bool {
	if s.deployed != nil || s.Idle {
		return false
	}
	ran, doubt := s.composeDigests()
	held := digestFor(holder, s.tag)
	differs := held != "" && len(ran) > 0 && !slices.Contains(ran, held)
	return doubt != nil || differs
}

// composeDigests returns the digests of the image that a service has run under Compose. A service that Compose has not run
// may have been renamed, so it gets the image that its tag had for the project's other services. The error is a refusal:
// there are several such images, and a guess could start the wrong one on data.
func (s situation) composeDigests() ([]string, error) {
	var own, others []*skep.ComposePredecessor
	for _, p := range s.Predecessors {
		switch {
		case p.Tag != s.tag:
		case swarmname.OfService(s.Stack, p.Service) == s.name:
			own = append(own, p)
		case p.Project == s.Stack:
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
	first, svc := candidates[0], &api.Service{Spec: s.Spec}
	differing := slices.IndexFunc(candidates, func(p *skep.ComposePredecessor) bool { return !haveSameImage(first, p) })
	switch {
	case differing < 0:
		return first.Digests, nil
	case len(own) == 0 && !claims.WritesLastingData(svc, claims.FirstTask(svc)):
		return nil, nil
	}
	// Advice to take the newest image would also upgrade the other services with this tag that have yet to move.
	return nil, fmt.Errorf("service %s may have run several images of %s under Compose, such as %s or %s\n"+
		"Nothing was changed. Write its image as %[2]s@DIGEST, with the digest of the image that last wrote its data; "+
		"'docker image ls --digests' shows it on the machine with that data. If it has no data yet, either one will do. "+
		"You can remove the digest after that deploy",
		strings.TrimPrefix(s.name, s.Stack+"_"), s.tag, describeImage(first), describeImage(candidates[differing]))
}

func haveSameImage(a, b *skep.ComposePredecessor) bool {
	return slices.ContainsFunc(a.Digests, func(digest string) bool { return slices.Contains(b.Digests, digest) })
}

func describeImage(p *skep.ComposePredecessor) string {
	return fmt.Sprintf("%s (service %s of project %s)", p.Digests[0], p.Service, p.Project)
}
