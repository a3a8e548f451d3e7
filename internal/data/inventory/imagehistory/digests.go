package imagehistory

import (
	"context"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/distribution/reference"
	"github.com/moby/moby/client"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/internal/engine/localengine"
)

// namedImage is an image as the tag and the digests of a [skep.ImageUse] describe it.
type namedImage struct {
	tag        string
	repository string
	digests    []string
	mayBeLocal bool
}

// describeImage returns how a registry can supply the image with an ID, which a container or a tag has named.
func describeImage(ctx context.Context, e *localengine.Engine, name, id string, containerdStore bool) (namedImage, error) {
	parsed, err := reference.ParseNormalizedNamed(name)
	if err != nil {
		return namedImage{}, nil //nolint:nilerr // the container has named the ID
	}
	var image namedImage
	if tagged, hasTag := reference.TagNameOnly(parsed).(reference.Tagged); hasTag {
		image.tag = reference.FamiliarName(parsed) + ":" + tagged.Tag()
	} else {
		image.repository = reference.FamiliarName(parsed)
	}
	if pinned, hasDigest := parsed.(reference.Digested); hasDigest {
		image.digests = []string{pinned.Digest().String()}
		return image, nil
	}
	inspected, err := e.Docker(ctx).ImageInspect(ctx, id)
	if errdefs.IsNotFound(err) {
		return image, nil
	} else if err != nil {
		return image, err
	}
	_, listed := localengine.PulledDigests(name, inspected.RepoDigests)
	switch {
	case !containerdStore:
		image.digests = listed
	case !e.ReportsIdentity(ctx):
		image.digests, image.mayBeLocal = listed, len(listed) > 0
	case slices.Contains(localengine.PullSourcesOf(inspected), localengine.WithoutPort(parsed)):
		image.digests = []string{inspected.ID} // this store lists no digest once the tag has moved on
	}
	return image, ctx.Err()
}

// DescribeTags returns what some tags name. It leaves out those that the engine fails to describe.
func DescribeTags(ctx context.Context, e *localengine.Engine, tags []string, containerdStore bool) (described []*skep.NodeTag) {
	for _, tag := range tags {
		inspected, err := e.Docker(ctx).ImageInspect(ctx, tag)
		if errdefs.IsNotFound(err) {
			described = append(described, &skep.NodeTag{Tag: tag, Absent: true})
		}
		if err != nil {
			continue
		}
		image, err := describeImage(ctx, e, tag, inspected.ID, containerdStore)
		if err != nil {
			continue
		}
		if image.mayBeLocal {
			image.digests = nil
		}
		described = append(described, &skep.NodeTag{
			Tag: tag, Digests: image.digests, ImageId: inspected.ID, MayBeLocal: image.mayBeLocal,
			TaggedAt: timestamppb.New(taggedAt(inspected)),
		})
	}
	return described
}

// taggedAt returns when an image was last tagged. The classic store does not record that for a loaded image.
func taggedAt(inspected client.ImageInspectResult) time.Time {
	if tagged := inspected.Metadata.LastTagTime; !tagged.IsZero() {
		return tagged
	}
	created, _ := time.Parse(time.RFC3339Nano, inspected.Created) // an image may have no such time
	return created
}
