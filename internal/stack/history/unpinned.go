package history

import (
	"context"
	"slices"
	"strings"

	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/images/imagechoice"
	"skep/internal/stack/lookup"
	"skep/store"
	"skep/store/revision"
)

// noteUnpinnedImages stores with the newest revision which images its tags without a digest stand for, before a deploy
// replaces them. A node remembers only the last image of a service.
func (h history) noteUnpinnedImages(ctx context.Context, in *store.Store) error {
	newest, images := revision.Newest(h.revisions), h.unpinnedImages()
	if newest == nil || len(images) == 0 {
		return nil
	}
	return in.Update(ctx, func(tx *store.Tx) error { return revision.SetUnpinnedImages(tx, h.stack, newest.Number, images) })
}

// unpinnedImages returns what each service without a digest runs, as far as its nodes know that to come from a registry.
func (h history) unpinnedImages() (images []*skep.ImageUse) {
	reports := claims.NewIndex(h.snapshot)
	for _, v := range lookup.ServicesOf(h.snapshot, h.stack) {
		if strings.Contains(imageOf(v.Spec.Task), "@") {
			continue
		}
		image := &skep.ImageUse{Service: store.NameOf(v), Tag: imageOf(v.Spec.Task)}
		for _, n := range lookup.NodesOf(h.snapshot, v) {
			for _, use := range reports.Inventory(n.Id).GetReport().GetImageUses() {
				isOfService := use.Service == image.Service && !use.Compose && imagechoice.SameTag(use.Tag, image.Tag)
				if isOfService && !use.MayBeLocal {
					image.Digests = append(image.Digests, use.Digests...)
				}
			}
		}
		if len(image.Digests) > 0 {
			images = append(images, image)
		}
	}
	return images
}

// UnpinnedDigests returns the digests that a service has run with a tag in a revision, or nil if they are unknown.
func UnpinnedDigests(s *store.Snapshot, stack string, number uint64, service, tag string) []string {
	for _, r := range revision.All(s, stack) {
		i := slices.IndexFunc(r.UnpinnedImages, func(use *skep.ImageUse) bool { return use.Service == service && use.Tag == tag })
		if r.Number == number && i >= 0 {
			return r.UnpinnedImages[i].Digests
		}
	}
	return nil
}
