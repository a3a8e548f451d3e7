package guard

import (
	"slices"
	"strings"

	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/images/shipped"
	"skep/internal/state"
	"skep/store"
	"skep/store/collection"
)

// foreignImage reports whether name selects a shipped image that is not one of the caller's stacks. An engine also
// runs an image that it has pulled by a prefix of its ID, which is the digest of its config or manifest.
func foreignImage(c *rights.Caller, s *store.Snapshot, name string) bool {
	if state.IsShipped(name) {
		image, _ := collection.ShippedImages().Get(s, state.ShippedImageID(name))
		return !c.Deploys(image.GetStack()) && (image != nil || !strings.HasSuffix(name, state.UnbuiltTag))
	}
	id := strings.TrimPrefix(name[strings.LastIndex(name, "@")+1:], "sha256:")
	if id == "" || strings.Trim(id, "0123456789abcdef") != "" {
		return false
	}
	return slices.ContainsFunc(collection.ShippedImages().All(s), func(image *skep.ShippedImage) bool {
		return !c.Deploys(image.Stack) && slices.ContainsFunc(image.Documents, func(d *skep.ShippedImage_Document) bool {
			return strings.HasPrefix(shipped.Digest(d.Content), "sha256:"+id)
		})
	})
}
