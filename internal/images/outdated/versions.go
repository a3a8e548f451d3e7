package outdated

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const (
	datePattern    = `\d{4}-\d\d-\d\d(?:T\d\d-\d\d-\d\dZ)?|20\d{6}\b`
	versionPattern = `(` + datePattern + `|\d+(?:\.\d+)*)`
)

var (
	// The version of a tag is its first number at the start of a word, as in "arm64v8-1.2", or else any, as in "pg16".
	versionAsWord = regexp.MustCompile(`^((?:.*?(?:[-_]|[A-Za-z]\.))??v?)` + versionPattern + `(.*)$`)
	versionInWord = regexp.MustCompile(`^(.*?)` + versionPattern + `(.*)$`)
	isDate        = regexp.MustCompile(`^(?:` + datePattern + `)$`)
	number        = regexp.MustCompile(`\d+`)
	// buildCounter is the number of a rebuild, as in "1.2-r3". Any other number in a suffix names a variant, as in "2.14-pg15".
	buildCounter = regexp.MustCompile(`^(.*-(?:r|ls))(\d+)$`)
	// numberedPrerelease precedes a release, as in "2.0.0-rc1" and "3.13.0b2".
	numberedPrerelease = regexp.MustCompile(`(?i)^(?:[-._]?(?:alpha|beta|rc|pre|preview)(?:[-._]?\d+)?|[ab]\d+)(-.*)?$`)
	prereleaseWord     = regexp.MustCompile(`(?i)(?:^|[^a-z])(?:alpha|beta|rc|pre|preview|dev|develop|nightly|snapshot|canary|unstable)(?:[^a-z]|$)`)
	// trailingHash names the commit of a release, as in "1.41.3-a0bfb83".
	trailingHash = regexp.MustCompile(`-[0-9a-f]{7,}$`)
	commitHash   = regexp.MustCompile(`^(?:sha|git|commit)-|^[0-9a-f]{7,}$`)
)

// version is a tag that has numbers to compare.
type version struct {
	tag string
	// form is the tag with a placeholder for each of its numbers.
	form    string
	numbers []uint64
	// isDate is set if the numbers are a date, which has no major version.
	isDate bool
	// isPrerelease is set if the tag precedes the release that form and numbers describe.
	isPrerelease bool
}

// parseVersion returns false for a tag without a version, and for a prerelease that precedes no certain release.
func parseVersion(tag string) (version, bool) {
	parts := versionAsWord.FindStringSubmatch(tag)
	if parts == nil {
		parts = versionInWord.FindStringSubmatch(tag)
	}
	if parts == nil || commitHash.MatchString(tag) && !isDate.MatchString(tag) {
		return version{}, false
	}
	prefix, numbers, suffix := parts[1], parts[2], parts[3]
	v := version{tag: tag, isDate: isDate.MatchString(numbers)}
	if release := numberedPrerelease.FindStringSubmatch(suffix); release != nil {
		v.isPrerelease, suffix = true, release[1]
	}
	if prereleaseWord.MatchString(prefix + "-" + suffix) {
		return version{}, false
	}
	suffix = trailingHash.ReplaceAllString(suffix, "-HASH")
	v.form = prefix + number.ReplaceAllString(numbers, "#") + suffix
	if counter := buildCounter.FindStringSubmatch(suffix); counter != nil {
		v.form = strings.TrimSuffix(v.form, counter[2]) + "#"
		numbers += "." + counter[2]
	}
	for _, digits := range number.FindAllString(numbers, -1) {
		n, err := strconv.ParseUint(digits, 10, 64)
		if err != nil {
			return version{}, false
		}
		v.numbers = append(v.numbers, n)
	}
	return v, true
}

// follows reports whether v is a later release than current, in the same series of tags.
func (v version) follows(current version) bool {
	if v.isPrerelease || v.form != current.form || v.isDate != current.isDate {
		return false
	}
	// Some repositories have tags of an earlier scheme, such as "2021.12.16" beside "1.24.3".
	digits := func(v version) int { return len(strconv.FormatUint(v.numbers[0], 10)) }
	if digits(v) > digits(current)+1 {
		return false
	}
	order := slices.Compare(v.numbers, current.numbers)
	return order > 0 || order == 0 && current.isPrerelease
}

// The steps from one version to a later one.
const (
	patchStep = iota
	minorStep
	majorStep
)

func (v version) stepFrom(current version) int {
	switch {
	case v.isDate:
		return patchStep
	case v.numbers[0] != current.numbers[0] && current.isCalendarVersion():
		return minorStep
	case v.numbers[0] != current.numbers[0]:
		return majorStep
	case len(v.numbers) > 1 && v.numbers[1] != current.numbers[1]:
		return minorStep
	}
	return patchStep
}

// isCalendarVersion reports whether v begins with a year and a month, as "2026.12.5" does. A new year is no major step.
func (v version) isCalendarVersion() bool { return len(v.numbers) > 1 && v.numbers[0]/100 == 20 }

// newerTags returns the newest tags that follow current: one with the same minor version, one with a later one, and one with
// a later major version. Each may be missing.
func newerTags(current version, tags []string) (sameMajor []string, newMajor string) {
	var newest [majorStep + 1]version
	for _, tag := range tags {
		v, ok := parseVersion(tag)
		if !ok || !v.follows(current) {
			continue
		}
		if step := v.stepFrom(current); slices.Compare(v.numbers, newest[step].numbers) > 0 {
			newest[step] = v
		}
	}
	for _, v := range newest[:majorStep] {
		if v.tag != "" {
			sameMajor = append(sameMajor, v.tag)
		}
	}
	return sameMajor, newest[majorStep].tag
}
