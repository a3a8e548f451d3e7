package version

import "runtime/debug"

// Number is the release number. The Makefile reads it from this line.
const Number = "0.14.0"

// commit is set by the Makefile with -ldflags -X.
var commit = ""

// Commit returns the abbreviated git commit of this build, or "unknown".
func Commit() string {
	if commit != "" {
		return commit
	}
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, s := range info.Settings {
			if s.Key == "vcs.revision" {
				return s.Value[:min(len(s.Value), 7)]
			}
		}
	}
	return "unknown"
}

// String returns the release number and the commit, as in "0.3.0+1a2b3c4". It ends in ".next" while
// [Number] is still that of the previous release.
func String() string {
	version := Number + "+" + Commit()
	if ReleaseOf(Number) < Current {
		version += aheadSuffix
	}
	return version
}
