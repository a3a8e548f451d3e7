package outdated

import (
	"context"
	"fmt"
	"slices"

	"github.com/distribution/reference"
	"github.com/opencontainers/go-digest"

	"skep/api"
	"skep/api/skep"
	"skep/internal/images/logins"
	"skep/internal/images/registry"
	"skep/internal/stack/autoupdate"
	"skep/model"
)

// repository is the services that get their images from one repository with the same logins.
type repository struct {
	name     reference.Named
	lookups  logins.Lookups
	services []service
	// refusalAdvice continues the error if the registry refuses a lookup.
	refusalAdvice string
	// nodes are those of the swarm.
	nodes []*api.Node
	// lists holds the tags that have been listed, by the tag after which they begin.
	lists map[string]tagList
}

// service is one service, and the result for it.
type service struct {
	update *Result
	// tag is empty if the image has only a digest.
	tag string
	// digests all name the deployed image. There are none if that is unknown.
	digests []string
	// digestInFiles means that only an edit changes the image, so any other digest is worth reporting.
	digestInFiles bool
	placement     *api.Placement
	// rejected is the images that its stack has rejected, oldest first.
	rejected []*skep.RejectedImage
}

// check fills in the results of the services. It makes each request once.
func (r *repository) check(ctx context.Context) {
	type answer struct {
		digest string
		err    error
	}
	answers := map[string]answer{}
	var refusal error
	digestOf := func(image reference.Named) (string, error) {
		if a, asked := answers[image.String()]; asked {
			return a.digest, a.err
		}
		if refusal != nil { // sending a refused login again could lock its account
			return "", refusal
		}
		found, err := r.lookups.Digest(ctx, image)
		if model.KindOf(err) == model.Denied {
			refusal = err
		}
		answers[image.String()] = answer{found, err}
		return found, err
	}
	for _, s := range r.services {
		if err := r.compare(s, digestOf); err != nil {
			s.update.Error = r.describe(ctx, err)
			continue
		}
		if r.isSameOnNodes(ctx, s) {
			s.update.NewDigest = ""
		}
		s.update.Rejected = r.rejectionOf(ctx, s)
		current, hasVersion := parseVersion(s.tag)
		if !hasVersion {
			continue
		}
		list := r.tagsFor(ctx, s.tag)
		newer := newerTags(current, list.tags)
		s.update.NewerTags, s.update.OtherFormTag = newer.sameMajor, newer.otherForm
		s.update.NextMajorTag, s.update.NewMajorTag = newer.nextMajor, newer.newestMajor
		s.update.TagsCut = list.cut
		isRemoved := s.update.Gone && model.KindOf(list.err) == model.NotFound
		if list.err != nil && !isRemoved {
			s.update.Error = r.describe(ctx, list.err)
		}
	}
}

// isSameOnNodes reports whether the new digest of a tag changes only the images of platforms on which s cannot run.
func (r *repository) isSameOnNodes(ctx context.Context, s service) bool {
	if s.update.NewDigest == "" || s.update.Gone || s.digestInFiles {
		return false
	}
	return slices.ContainsFunc(s.digests, func(deployed string) bool {
		unchanged := r.lookups.UnchangedPlatforms(ctx, r.name, [2]string{deployed, s.update.NewDigest})
		return registry.SameOnNodes(unchanged, r.nodes, s.placement)
	})
}

// rejectionOf returns the rejected image that the new digest of s is on its nodes, or nil. The rebuild of another platform
// repairs nothing. Each comparison is a download, so it covers only the latest rejections.
func (r *repository) rejectionOf(ctx context.Context, s service) *skep.RejectedImage {
	const compared = 3
	if s.update.NewDigest == "" {
		return nil
	}
	if same := autoupdate.Find(s.rejected, s.update.NewDigest); same != nil {
		return same
	}
	for _, rejected := range s.rejected[max(0, len(s.rejected)-compared):] {
		unchanged := r.lookups.UnchangedPlatforms(ctx, r.name, [2]string{rejected.Digest, s.update.NewDigest})
		if registry.SameOnNodes(unchanged, r.nodes, s.placement) {
			return &skep.RejectedImage{Digest: s.update.NewDigest, At: rejected.At, RolledBack: rejected.RolledBack}
		}
	}
	return nil
}

// compare finds out what the tag of s names, and whether the registry still has its image.
func (r *repository) compare(s service, digestOf func(reference.Named) (string, error)) error {
	hasTag := false
	if tagged, err := reference.WithTag(r.name, s.tag); err == nil {
		found, err := digestOf(tagged)
		if err != nil && model.KindOf(err) != model.NotFound {
			return err
		}
		hasTag = err == nil
		s.update.HasTag = hasTag
		switch {
		case len(s.digests) == 0:
			s.update.DigestUnknown, s.update.Gone = hasTag, !hasTag
			return nil
		case hasTag && slices.Contains(s.digests, found):
			return nil
		case hasTag:
			s.update.NewDigest = found
		}
	}
	for _, d := range s.digests {
		pinned, err := reference.WithDigest(r.name, digest.Digest(d))
		if err != nil {
			return err
		}
		if _, err := digestOf(pinned); model.KindOf(err) != model.NotFound || err == nil {
			s.update.TagRemoved = err == nil && s.tag != "" && !hasTag
			return err
		}
	}
	s.update.Gone = true
	return nil
}

func (r *repository) describe(ctx context.Context, err error) string {
	switch {
	case ctx.Err() != nil:
		return fmt.Sprintf("%s was not checked within %v", reference.FamiliarName(r.name), timeLimit)
	case model.KindOf(err) == model.Denied:
		return fmt.Sprintf("%.500s; %s", err.Error(), r.refusalAdvice)
	}
	return fmt.Sprintf("%.500s", err.Error())
}
