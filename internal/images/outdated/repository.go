package outdated

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/distribution/reference"
	"github.com/opencontainers/go-digest"

	"skep/api/skep"
	"skep/internal/docker/logins"
	"skep/model"
)

// repository is the services that get their images from one repository with the same logins.
type repository struct {
	name     reference.Named
	lookups  logins.Lookups
	services []service
	// refusalAdvice continues the error if the registry refuses a lookup.
	refusalAdvice string
}

// service is one service, and the result for it.
type service struct {
	update *skep.ImageUpdate
	// tag is empty if the image has only a digest.
	tag string
	// digests all name the deployed image. There are none if that is unknown.
	digests []string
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
	var cut bool
	listTags := sync.OnceValues(func() (tags []string, err error) {
		tags, cut, err = r.lookups.Tags(ctx, r.name)
		return tags, err
	})
	for _, s := range r.services {
		if err := r.compare(s, digestOf); err != nil {
			s.update.Error = r.describe(ctx, err)
			continue
		}
		current, hasVersion := parseVersion(s.tag)
		if !hasVersion {
			continue
		}
		tags, err := listTags()
		s.update.NewerTags, s.update.NewMajorTag = newerTags(current, tags)
		s.update.TagsCut = cut
		isRemoved := s.update.Gone && model.KindOf(err) == model.NotFound
		if err != nil && !isRemoved {
			s.update.Error = r.describe(ctx, err)
		}
	}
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
