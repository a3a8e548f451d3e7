package outdated

import (
	"strings"
	"testing"
)

func TestNewerTags(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ current, tags, want, wantMajor string }{
		{"1.24.3", "1.23.9 1.24.3 1.24.10 1.24.7 1.25.0 1.25.5 1.25 1 latest", "1.24.10 1.25.5", ""},
		{"1.24.3", "1.24.4-rootless 1.25.0-rc1 1.26.0-beta.2 1.27.0b1 1.28.0-dev v1.29.0", "", ""},
		{"1.24.3", "2.0.0 3.1.0 2021.12.16", "", "2.0.0 3.1.0"},
		{"15-alpine", "14-alpine 16-alpine 17-alpine 18 18beta1-alpine 17.2-alpine 19-alpine3.21", "", "16-alpine 17-alpine"},
		{"9", "10 20240329", "", "10"},
		{"v3.1", "v3.2 3.3 v3.2.1 v4.0", "v3.2", "v4.0"},
		{"pg15", "pg16 pg17 0.8.0-pg17", "", "pg16 pg17"},
		{"2.14.0-pg15", "2.14.0-pg17 2.15.1-pg15", "2.15.1-pg15", ""},
		{"arm32v7-1.2", "arm64v8-1.4 arm32v7-1.3", "arm32v7-1.3", ""},
		{"4.0.1-ls99", "4.0.1-ls100 4.1.0-ls101 develop-4.2.0-ls5", "4.0.1-ls100 4.1.0-ls101", ""},
		{"2.0.0-rc1", "1.9.0 2.0.0-rc2 2.0.0", "2.0.0", ""},
		{"18beta1-alpine", "18beta2-alpine 18-alpine", "18-alpine", ""},
		{"1.2-nightly", "1.3-nightly 1.3", "", ""},
		{"bookworm-20240110", "bookworm-20250203 trixie-20250811", "bookworm-20250203", ""},
		{"RELEASE.2024-01-16T16-07-38Z", "RELEASE.2025-09-07T16-13-09Z", "RELEASE.2025-09-07T16-13-09Z", ""},
		{"2026.12.5", "2026.12.6 2027.1.0", "2026.12.6 2027.1.0", ""},
		{"2025.10.2", "2026.5.0 2025.12.4 2025.12.1 2026.2.3 2025.10.4", "2025.10.4 2025.12.4 2026.5.0", ""},
		{"29.0.1", "30.0.1 30.0.9 31.0.2", "", "30.0.9 31.0.2"},
		{"2019-latest", "2022-latest", "", "2022-latest"},
		{"1.41.3.9314-a0bfb8370", "1.41.4.9463-630c9f557 1.41.5.9522", "1.41.4.9463-630c9f557", ""},
		{"1234567", "7654321", "", ""},
		{"sha-1a2", "sha-7a2", "", ""},
		{"latest", "1 2", "", ""},
		{"1.2", "1.99999999999999999999999 1.3\x1b", "", ""},
	} {
		got := newerTagsOf(c.current, c.tags)
		majors := strings.TrimSpace(got.nextMajor + " " + got.newestMajor)
		if strings.Join(got.sameMajor, " ") != c.want || majors != c.wantMajor || got.otherForm != "" {
			t.Errorf("%s: got %q, want %q and the major versions %q", c.current, got, c.want, c.wantMajor)
		}
	}
}

func newerTagsOf(tag, tags string) newer {
	current, ok := parseVersion(tag)
	if !ok {
		return newer{}
	}
	return newerTags(current, strings.Fields(tags))
}

func TestHigherTagOfAnotherForm(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ current, tags, want string }{
		{"10.11.11", "10 10.11 10.11.11 12 12.0 12.1-rc1 2026010105 latest", "12.0"},
		{"16.4-alpine3.20", "16.4-alpine3.20 16-alpine3.21 16.6-alpine3.21 17.2-alpine3.21 16.7-bookworm 16.8-alpine", "16.6-alpine3.21"},
		{"16.4-alpine3.20", "16.4-alpine3.21 15.9-alpine3.22", "16.4-alpine3.21"},
		{"5.1.2-r0-ls400", "5.1.2-r0-ls399 5.1.2-r1-ls405", "5.1.2-r1-ls405"},
		{"7.4", "7 7.4 7.4.2 7.2.9", ""},
		{"7.4.2", "7 7.4 7.4.2.1", ""},
		{"7.4", "7.6 8.0.1", ""},
		{"7.4", "8.0 8.0.1", ""},
		{"arm32v7-1.2", "arm64v8-1.2 arm64v8-1.4", ""},
	} {
		if got := newerTagsOf(c.current, c.tags).otherForm; got != c.want {
			t.Errorf("%s: got %q, want %q", c.current, got, c.want)
		}
	}
}
