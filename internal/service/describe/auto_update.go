package describe

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"skep/api/skep"
)

// Rejection completes a sentence about an image that has failed or was rolled back.
func Rejection(r *skep.RejectedImage) string {
	date := r.GetAt().AsTime().Format(time.DateOnly)
	if r.GetRolledBack() {
		return "was rolled back here on " + date
	}
	return "failed here on " + date
}

// ImageChanges lists the images of an automatic update, as in "postgres:17 from 4f2a91c0b7d3 to 9be1c44a0f52". It names
// versions instead if it has two different ones by digest. Equal ones mean a rebuild, or come from a base image.
func ImageChanges(u *skep.UnattendedUpdate, versions map[string]string) string {
	changes := map[string]string{}
	for _, service := range slices.Sorted(maps.Keys(u.GetImages())) {
		tag, digest, _ := strings.Cut(u.Images[service], "@")
		if _, former, pinned := strings.Cut(u.FormerImages[service], "@"); pinned {
			from, to := versions[former], versions[digest]
			if from == "" || to == "" || from == to {
				from, to = ShortDigest(former), ShortDigest(digest)
			}
			changes[tag] = fmt.Sprintf("%s from %s to %s", tag, from, to)
		} else if changes[tag] == "" {
			changes[tag] = tag + " to " + ShortDigest(digest)
		}
	}
	return strings.Join(slices.Sorted(maps.Values(changes)), ", ")
}

// ShortDigest returns the first digits of a digest.
func ShortDigest(digest string) string {
	_, digits, _ := strings.Cut(digest, ":")
	return fmt.Sprintf("%.12s", digits)
}
