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
	dottedNumber  = regexp.MustCompile(`\d+(?:\.\d+)*`)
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
	// text is the tag with a placeholder for each of groups. These are the dotted numbers of the version and of its suffix.
	text   string
	groups [][]uint64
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
	v.text = prefix + dottedNumber.ReplaceAllString(numbers+suffix, "#")
	for _, group := range dottedNumber.FindAllString(numbers+suffix, -1) {
		parsed, _ := parseNumbers(group) // one that is too large equals any other
		v.groups = append(v.groups, parsed)
	}
	v.form = prefix + number.ReplaceAllString(numbers, "#") + suffix
	if counter := buildCounter.FindStringSubmatch(suffix); counter != nil {
		v.form = strings.TrimSuffix(v.form, counter[2]) + "#"
		numbers += "." + counter[2]
	}
	var valid bool
	v.numbers, valid = parseNumbers(numbers)
	return v, valid
}

func parseNumbers(text string) (numbers []uint64, valid bool) {
	for _, digits := range number.FindAllString(text, -1) {
		n, err := strconv.ParseUint(digits, 10, 64)
		if err != nil {
			return nil, false
		}
		numbers = append(numbers, n)
	}
	return numbers, true
}

// isReleaseLike reports whether v is a release in the scheme of current. Some repositories have tags of an earlier
// scheme, such as "2021.12.16" beside "1.24.3".
func (v version) isReleaseLike(current version) bool {
	digits := func(v version) int { return len(strconv.FormatUint(v.numbers[0], 10)) }
	return !v.isPrerelease && v.isDate == current.isDate && digits(v) <= digits(current)+1
}

// follows reports whether v is a later release than current, and has the same form.
func (v version) follows(current version) bool {
	if v.form != current.form || !v.isReleaseLike(current) {
		return false
	}
	order := slices.Compare(v.numbers, current.numbers)
	return order > 0 || order == 0 && current.isPrerelease
}

// isHigher reports whether v has the text of current, and a higher number. Only the places that both have count, because
// "7.4" and "7.4.2" may name one image.
func (v version) isHigher(current version) bool {
	if v.text != current.text || len(v.groups) != len(current.groups) || !v.isReleaseLike(current) {
		return false
	}
	order := slices.CompareFunc(v.groups, current.groups, func(a, b []uint64) int {
		places := min(len(a), len(b))
		return slices.Compare(a[:places], b[:places])
	})
	return order > 0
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

// newer is the tags that are worth naming for a deployed one. Each may be missing.
type newer struct {
	// sameMajor has the newest tag with the same minor version, with the next one, and with the last one.
	sameMajor []string
	// nextMajor is set only if it is not newestMajor.
	nextMajor, newestMajor string
	// otherForm is set only if all of the others are missing.
	otherForm string
}

func newerTags(current version, tags []string) (found newer) {
	var byStep [majorStep + 1][]version
	var higher []version
	for _, tag := range tags {
		v, ok := parseVersion(tag)
		switch {
		case !ok:
		case v.follows(current):
			step := v.stepFrom(current)
			byStep[step] = append(byStep[step], v)
		case v.isHigher(current):
			higher = append(higher, v)
		}
	}
	// Some applications forbid skipping a series.
	candidates := []string{newest(byStep[patchStep]), newest(firstSeries(byStep[minorStep], 2)), newest(byStep[minorStep])}
	found.sameMajor = slices.DeleteFunc(slices.Compact(candidates), func(tag string) bool { return tag == "" })
	found.newestMajor = newest(byStep[majorStep])
	if next := newest(firstSeries(byStep[majorStep], 1)); next != found.newestMajor {
		found.nextMajor = next
	}
	if len(found.sameMajor) == 0 && found.newestMajor == "" {
		found.otherForm = otherForm(current, higher)
	}
	return found
}

func byNumbers(a, b version) int { return slices.Compare(a.numbers, b.numbers) }

// newest returns the tag of the highest of some versions of one form, or "".
func newest(versions []version) string {
	if len(versions) == 0 {
		return ""
	}
	return slices.MaxFunc(versions, byNumbers).tag
}

// firstSeries returns those of some versions of one form that share their first places with the lowest.
func firstSeries(versions []version, places int) (series []version) {
	if len(versions) == 0 {
		return nil
	}
	lowest := slices.MinFunc(versions, byNumbers)
	for _, v := range versions {
		if slices.Equal(v.numbers[:places], lowest.numbers[:places]) {
			series = append(series, v)
		}
	}
	return series
}

// otherForm returns the highest of some tags, or "". It prefers the major version of current, which needs no migration.
func otherForm(current version, higher []version) string {
	sameMajor := slices.DeleteFunc(slices.Clone(higher), func(v version) bool { return v.numbers[0] != current.numbers[0] })
	if len(sameMajor) > 0 {
		higher = sameMajor
	}
	if len(higher) == 0 {
		return ""
	}
	return slices.MaxFunc(higher, func(a, b version) int { return slices.CompareFunc(a.groups, b.groups, slices.Compare) }).tag
}
