package state

import (
	"crypto/sha256"
	"fmt"
	"strconv"
	"strings"

	"skep/api"
	"skep/api/skep"
)

// ImageHost is the registry of shipped images, which every paired swarmd serves to its engine. It is part of
// stored specs. The port is privileged, so that no other user of a node can receive an engine's login.
const ImageHost = "127.0.0.1:377"

// UnbuiltTag stands in a plan for the digest of an image that has not been shipped.
const UnbuiltTag = ":new-build"

// DefaultImageQuota is the number of bytes of layers that the deploy role may store per stack.
const DefaultImageQuota = 10 << 30

// IsShipped reports whether an image comes from the managers instead of a registry.
func IsShipped(image string) bool { return strings.HasPrefix(image, ImageHost+"/") }

// IsPulled reports whether an image names a digest in a registry. A build and a tag without a digest do not.
func IsPulled(image string) bool { return strings.Contains(image, "@") && !IsShipped(image) }

// UsesShippedImage reports whether a task's image comes from the managers.
func UsesShippedImage(spec *api.TaskSpec) bool { return IsShipped(spec.GetContainer().GetImage()) }

// ShippedImageID returns the ID of the resource that stores an image. A tag beside the digest is ignored, as
// engines ignore it.
func ShippedImageID(image string) string {
	name, digest, _ := strings.Cut(strings.TrimPrefix(image, ImageHost), "@")
	name, _, _ = strings.Cut(name, ":")
	return fmt.Sprintf("%s.%x", ShippedImageKind, sha256.Sum256([]byte(name+"@"+digest)))
}

// ShippedImageOf returns the image that r stores, and false if r is nil or stores none.
func ShippedImageOf(r *api.Resource) (*skep.ShippedImage, bool) {
	return payloadOf[*skep.ShippedImage](r, ShippedImageKind)
}

// ShippedImageResource returns the resource that stores an image.
func ShippedImageResource(image *skep.ShippedImage) (*api.Resource, error) {
	id := ShippedImageID(image.GetReference())
	return resourceWith(ShippedImageKind, id, id, image)
}

// ImageQuota returns the value of ImageQuotaLabel, or the default if it is missing or invalid.
func ImageQuota(cluster *api.ClusterSpec) uint64 {
	quota, err := strconv.ParseUint(cluster.GetAnnotations().GetLabels()[ImageQuotaLabel], 10, 63)
	if err != nil {
		return DefaultImageQuota
	}
	return quota
}
