package registry

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
)

// PlacementPlatforms returns the platforms of an image as placement constraints. found may be nil.
func PlacementPlatforms(found *skep.ResolveImageResponse) []*api.Platform {
	var platforms []*api.Platform
	for _, p := range found.GetPlatforms() {
		platform := &api.Platform{Os: p.Os, Architecture: p.Architecture}
		if p.Architecture == "arm" {
			platform.Architecture = "" // nodes report variants such as armv7l, which "arm" would not match
		}
		attestation := p.Os == "unknown"
		listed := slices.ContainsFunc(platforms, func(have *api.Platform) bool { return proto.Equal(have, platform) })
		if !attestation && !listed {
			platforms = append(platforms, platform)
		}
	}
	return platforms
}
