package pair

import (
	"cmp"
	"strings"

	"skep/api"
	"skep/internal/state"
)

// SwarmdDown is the Images.Problem of an engine whose swarmd is down. The swarmd clears it by pairing again, because
// another program may have taken the port in the meantime.
const SwarmdDown = "its swarmd is down"

// Images says which shipped images an engine can start.
type Images struct {
	// Served is set while its swarmd is up and serves all of them.
	Served bool
	// Problem is why its swarmd does not. It is empty without a swarmd, or with one that predates shipped images.
	Problem string
	// Copies lists the images that it has pulled before, as the CopyName of each, separated by spaces. It is
	// empty while Served is set.
	Copies string
}

// CopyName returns the short name of a shipped image in Images.Copies.
func CopyName(image string) string {
	const length = 16
	id := state.ShippedImageID(image)
	return id[len(id)-length:]
}

// HasCopy reports whether Copies lists an image.
func (i Images) HasCopy(image string) bool {
	return i.Copies != "" && strings.Contains(i.Copies, CopyName(image))
}

// ServesImages reports whether n can pull shipped images.
func ServesImages(n *api.Node) bool { return labels(n)[state.PairImagesLabel] != "" }

// MayServeImages reports whether n can pull shipped images, or will once a fault of its swarmd is over.
func MayServeImages(n *api.Node) bool {
	return ServesImages(n) || labels(n)[state.PairNoImagesLabel] != ""
}

// ImageFault returns what the swarmd of n has reported about why its engine cannot pull shipped images, or "". Unlike
// the absence of a swarmd, that lasts until the operator acts.
func ImageFault(n *api.Node) string {
	if problem := labels(n)[state.PairNoImagesLabel]; problem != SwarmdDown {
		return problem
	}
	return ""
}

// LacksImage reports whether image is a shipped one that n neither has nor can pull.
func LacksImage(n *api.Node, image string) bool {
	return state.IsShipped(image) && !ServesImages(n) && !Images{Copies: labels(n)[state.PairCopiesLabel]}.HasCopy(image)
}

// WhyNoImages says why n does not serve images. It continues a sentence about the node.
func WhyNoImages(n *api.Node) string {
	return "cannot pull shipped images: " + cmp.Or(labels(n)[state.PairNoImagesLabel], "that needs swarmd 0.4 or later with --engine")
}
