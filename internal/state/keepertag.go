package state

import (
	"fmt"
	"strings"
)

// KeeperTag returns the tag that a swarmd gives to the image with that ID while the swarm names it by digest.
func KeeperTag(imageID string) string {
	return fmt.Sprintf("skep-%.12s", strings.TrimPrefix(imageID, "sha256:"))
}
