package featuregate

import (
	"slices"
	"strings"

	"skep/internal/state"
)

// IsInternalLabel reports whether Docker or Skep keeps its own records in a label. The labels with which users
// configure Skep are not internal.
func IsInternalLabel(key string) bool {
	if strings.HasPrefix(key, state.Prefix) {
		return slices.ContainsFunc(Table(), func(f Feature) bool { return slices.Contains(f.Labels, key) })
	}
	return slices.ContainsFunc([]string{"com.docker.stack.", "com.docker.swarm.", "com.docker.compose."},
		func(prefix string) bool { return strings.HasPrefix(key, prefix) })
}
