package version

import (
	"fmt"
	"math"
	"strings"
)

// Release counts the releases: 0.12.0 and its patches are release 12.
type Release uint32

// Current is the release that this code belongs to. It is raised when work on a release begins, and [Number] follows
// when that release is made. In between, a build must not pass for its predecessor.
const Current Release = 14

// aheadSuffix ends the version of a build whose release is the one after its [Number].
const aheadSuffix = ".next"

// String returns the name of a release, as in "0.13".
func (r Release) String() string { return fmt.Sprintf("0.%d", r) }

// ReleaseOf returns the release of a version in the form of [String]. The first release had no number, so any other
// text belongs to it. A version from 1.0 on is later than every release that this code knows.
func ReleaseOf(version string) Release {
	var major, minor uint32
	if _, err := fmt.Sscanf(version, "%d.%d.", &major, &minor); err != nil {
		return 1
	}
	if major > 0 {
		return math.MaxUint32
	}
	if strings.HasSuffix(version, aheadSuffix) {
		minor++
	}
	return Release(minor)
}
