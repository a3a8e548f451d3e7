package logins

import (
	"strings"

	"skep/api/skep"
	"skep/internal/images/registry"
	"skep/internal/images/shipped"
	"skep/internal/state"
	"skep/store"
	"skep/store/collection"
)

// shippedLogin returns the encoded login for a shipped image, or "" if the swarm does not have it.
func shippedLogin(s *store.Snapshot, name string) string {
	image, exists := collection.ShippedImages().Get(s, state.ShippedImageID(name))
	if !exists {
		return ""
	}
	_, digest, _ := strings.Cut(image.Reference, "@sha256:")
	return registry.Login{Username: digest, Password: image.Token}.Encode(state.ImageHost)
}

// resolveShipped looks up a shipped image in its record.
func resolveShipped(s *store.Snapshot, name string) *skep.ResolveImageResponse {
	image, exists := collection.ShippedImages().Get(s, state.ShippedImageID(name))
	if !exists {
		return &skep.ResolveImageResponse{Error: "the swarm does not have this image"}
	}
	root := image.Documents[len(image.Documents)-1]
	found := &skep.ResolveImageResponse{Digest: shipped.Digest(root.Content), MediaType: root.MediaType, Size: int64(len(root.Content))}
	for _, v := range shipped.Variants(image) {
		p := v.Platform
		found.Platforms = append(found.Platforms, &skep.ResolveImageResponse_Platform{Os: p.OS, Architecture: p.Architecture, Variant: p.Variant})
	}
	return found
}
