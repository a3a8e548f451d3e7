package state

import (
	"fmt"

	"skep/api"
)

// ImagePruneLabel is "true" on a cluster whose leader prunes images by itself.
const ImagePruneLabel = "skep.image-prune"

// PrunesImages reports whether automatic image pruning is on.
func PrunesImages(spec *api.ClusterSpec) bool {
	return spec.GetAnnotations().GetLabels()[ImagePruneLabel] == "true"
}

// CheckImagePruneLabel validates the setting in the labels of a cluster.
func CheckImagePruneLabel(labels map[string]string) error {
	if text, given := labels[ImagePruneLabel]; given && text != "true" && text != "false" {
		return fmt.Errorf("label %s is %.80q: must be true or false", ImagePruneLabel, text)
	}
	return nil
}
