package diskspacenode

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/image"
	"github.com/moby/moby/client"

	"skep/api/skep"
	"skep/internal/engine/localengine"
	"skep/internal/images/keepertags"
	"skep/model"
)

// minImageAge counts from an image's first task on this node. Its build date says nothing about its use.
const minImageAge = 24 * time.Hour

// Prune removes the images that tasks used and that neither the request nor a container needs.
func (d *Disk) Prune(ctx context.Context, request *skep.NodePruneImages) (*skep.NodePrune, error) {
	if !d.pruning.CompareAndSwap(false, true) {
		return nil, model.Errorf(model.Precondition, "another prune is running there: try again when it has ended")
	}
	defer d.pruning.Store(false)
	stock, err := d.takeStock(ctx)
	if err != nil {
		return nil, fmt.Errorf("list its images and containers: %w", err)
	}
	result := &skep.NodePrune{}
	for id := range stock.used { // an earlier release also recorded local builds
		stock.lookUpSources(ctx, d.Engine, id)
	}
	now := time.Now()
	for _, unused := range stock.removable(request.GetNeeded(), now) {
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		pruned := &skep.PrunedImage{Id: unused.ID, Name: stock.nameOf(unused), SizeBytes: uint64(max(unused.Size, 0))}
		result.Images = append(result.Images, pruned)
		if request.GetDryRun() {
			continue
		}
		if err := d.remove(ctx, unused); err != nil {
			pruned.Error = localengine.DescribeError(err)
			d.Log.WarnContext(ctx, "failed to remove an image",
				slog.String("image", pruned.Name), slog.Any("error", err))
		} else {
			d.Log.InfoContext(ctx, "removed an unused image", slog.String("image", pruned.Name))
		}
	}
	slices.SortFunc(result.Images, func(a, b *skep.PrunedImage) int { return strings.Compare(a.Name, b.Name) })
	if len(result.Images) == 0 {
		result.Kept = stock.kept(request.GetNeeded(), now)
	}
	return result, nil
}

// remove deletes an image name by name. It never forces, so the engine refuses to delete an image
// that a container has begun to use.
func (d *Disk) remove(ctx context.Context, i image.Summary) error {
	for _, name := range append(localengine.NamesOf(i), i.ID) {
		_, err := d.Engine.Docker(ctx).ImageRemove(ctx, name, client.ImageRemoveOptions{})
		if err != nil && !cerrdefs.IsNotFound(err) { // a repository's digests go with its last tag
			return err
		}
	}
	return nil
}

// removable returns the images that a prune removes.
func (s stock) removable(needed []string, now time.Time) []image.Summary {
	demand := s.demand(needed)
	return slices.DeleteFunc(s.withoutParents(), func(i image.Summary) bool {
		_, keep := s.reasonToKeep(i, demand, now)
		return keep
	})
}

// nameOf returns the name under which an image is reported, or "" if it has none.
func (s stock) nameOf(i image.Summary) string {
	names := slices.DeleteFunc(localengine.NamesOf(i), func(name string) bool { return keepertags.IsKeeperTag(name, i.ID) })
	if len(names) > 0 {
		return names[0]
	}
	if sources := s.pullSources[i.ID]; len(sources) > 0 {
		return sources[0] + "@" + i.ID
	}
	return ""
}

// identity returns what selects the image of a reference: its digest, or else its full name and tag.
func identity(name string) string {
	parsed, _ := reference.ParseAnyReference(name)
	switch r := parsed.(type) {
	case reference.Digested:
		return r.Digest().String()
	case reference.Named:
		return reference.TagNameOnly(r).String()
	}
	return name
}

func abbreviates(short, id string) bool {
	return strings.HasPrefix(id, "sha256:"+strings.TrimPrefix(short, "sha256:"))
}
