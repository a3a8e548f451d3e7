package registry

import (
	"context"
	"errors"
	"net/http"

	"github.com/distribution/reference"
	orasregistry "oras.land/oras-go/v2/registry"
	"oras.land/oras-go/v2/registry/remote"

	"skep/model"
)

const (
	// MaxTags limits the tags that [Client.Tags] returns.
	MaxTags = 50_000
	// tagsPerPage is the largest page that all known registries accept.
	tagsPerPage = 1000
	maxTagBytes = 128
)

var errTooManyTags = errors.New("too many tags")

// Digest is like [Client.Inspect], but returns only the digest, for which it need not download a manifest.
func (c *Client) Digest(ctx context.Context, image reference.Named, login Login) (string, error) {
	found, err := c.Inspect(ctx, image, login, anyDigest)
	return found.Descriptor.Digest.String(), err
}

// Tags lists the tags of a repository that follow after in the registry's order, or all if that is "". cut is set if there
// are more than MaxTags, or than the registry sends in time. An error comes with the tags that were read before it. It asks
// no mirror, which may list only what it has cached, and an engine cannot list tags.
func (c *Client) Tags(ctx context.Context, repository reference.Named, login Login, after string) (tags []string, cut bool, err error) {
	ref, err := orasregistry.ParseReference(repository.Name())
	if err != nil {
		return nil, false, model.Errorf(model.Invalid, "image %s: %w", repository, err)
	}
	err = c.call(ctx, c.settings(ctx).endpoint(ctx, ref.Registry), timeout, login, func(ctx context.Context, r *remote.Registry) error {
		r.TagListPageSize = tagsPerPage
		repo, err := r.Repository(ctx, ref.Repository)
		if err == nil {
			tags, err = readTags(ctx, repo, after)
		}
		return err
	})
	switch {
	case err == nil:
		return tags, false, nil
	case errors.Is(err, errTooManyTags) && ctx.Err() == nil:
		return tags, true, nil
	}
	kind := kindOf(err)
	if statusOf(err) == http.StatusNotFound {
		kind = model.NotFound
	}
	return tags, false, model.Errorf(kind, "list the tags of %s: %w", reference.FamiliarName(repository), err)
}

func readTags(ctx context.Context, repo orasregistry.TagLister, after string) (tags []string, _ error) {
	for {
		var lastPage []string
		err := repo.Tags(ctx, after, func(page []string) error {
			lastPage = page
			for _, tag := range page {
				if len(tags) == MaxTags {
					return errTooManyTags
				}
				if len(tag) <= maxTagBytes {
					tags = append(tags, tag)
				}
			}
			return nil
		})
		isTooSlow := err != nil && ctx.Err() != nil && len(tags) >= tagsPerPage
		if isTooSlow {
			return tags, errTooManyTags
		}
		// Some registries end a full page without a link to the next one. Behind a proxy, the link may have a wrong path.
		lacksLink := err == nil && len(lastPage) == tagsPerPage
		hasWrongLink := statusOf(err) == http.StatusNotFound && len(lastPage) > 0
		mayHaveMore := lacksLink || hasWrongLink
		if !mayHaveMore || lastPage[len(lastPage)-1] == after {
			return tags, err
		}
		after = lastPage[len(lastPage)-1]
	}
}
