package model

import (
	"strings"

	"skep/api"
)

// Architecture returns the canonical name of an architecture. Engines report kernel names
// (x86_64, aarch64), while registries and Go use amd64 and arm64.
func Architecture(name string) string {
	switch lower := strings.ToLower(name); lower {
	case "x86_64", "x86-64":
		return "amd64"
	case "aarch64":
		return "arm64"
	default:
		return lower
	}
}

// RunsOn reports whether platform have matches any listed platform. An empty list or field
// matches anything.
func RunsOn(have *api.Platform, listed []*api.Platform) bool {
	for _, want := range listed {
		if (want.GetOs() == "" || strings.EqualFold(want.GetOs(), have.GetOs())) &&
			(want.GetArchitecture() == "" || Architecture(want.GetArchitecture()) == Architecture(have.GetArchitecture())) {
			return true
		}
	}
	return len(listed) == 0
}
