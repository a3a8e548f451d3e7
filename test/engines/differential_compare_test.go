package engines

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// volatile matches values that differ between any two swarms.
var volatile = []struct {
	pattern     *regexp.Regexp
	replacement string
}{
	{regexp.MustCompile(`(SWMTKN|SWMKEY)-1-[\w+/-]+`), "$1"},
	{regexp.MustCompile(`(?s)-----BEGIN CERTIFICATE.*?END CERTIFICATE-----`), "CERTIFICATE"},
	{regexp.MustCompile(`("CertIssuer\w+": ?)"[^"]+"`), `$1"DER"`},
	{regexp.MustCompile(`("(?:Index|PID)": ?)[1-9]\d*`), `${1}1`},
	{regexp.MustCompile(`\b([0-9a-f]{64}|[0-9a-z]{25})\b`), "ID"},
	{regexp.MustCompile(`20\d\d-\d\d-\d\d[T ][\d:.]+(Z| \+0000 (?i:UTC))?`), "TIME"},
	{regexp.MustCompile(`\b10\.78\.\d+\.`), "HOST."},
	{regexp.MustCompile(`\b10\.0\.\d+\.\d+`), "POOL"},
	{regexp.MustCompile(`\b10\.55\.0\.[1-9]\d*/`), "10.55.0.N/"},
	{regexp.MustCompile(`(vxlanid_list": ?)"\d+"`), `$1"VNI"`},
}

// normalize masks volatile values and splits output into lines. JSON becomes one line per value.
func normalize(output string) []string {
	for _, v := range volatile {
		output = v.pattern.ReplaceAllString(output, v.replacement)
	}
	if json.Valid([]byte(output)) {
		return flatten("", []byte(strings.TrimSpace(output)))
	}
	var lines []string
	for line := range strings.Lines(output) {
		lines = append(lines, strings.Join(strings.Fields(line), " "))
	}
	return lines
}

func flatten(path string, value json.RawMessage) (lines []string) {
	var object map[string]json.RawMessage
	var list []json.RawMessage
	switch {
	case json.Unmarshal(value, &object) == nil && len(object) > 0:
		for key, v := range object {
			lines = append(lines, flatten(path+"."+key, v)...)
		}
	case json.Unmarshal(value, &list) == nil && len(list) > 0:
		for i, v := range list {
			lines = append(lines, flatten(path+"."+strconv.Itoa(i), v)...)
		}
	default:
		return []string{path + "=" + string(value)}
	}
	return lines
}

// diffLines ignores order, because the CLI handles the objects of a stack in random order.
func diffLines(want, got []string) (diff []string) {
	got = slices.Clone(got)
	for _, line := range want {
		if i := slices.Index(got, line); i >= 0 {
			got = slices.Delete(got, i, i+1)
		} else {
			diff = append(diff, "-"+line)
		}
	}
	for _, line := range got {
		diff = append(diff, "+"+line)
	}
	slices.Sort(diff)
	return diff
}

type difference struct {
	step, line *regexp.Regexp
	seen       bool
}

type differences []*difference

// readDifferences returns the entries of differences.txt that apply to a major engine version.
func readDifferences(major, minor int) (all differences) {
	namesEngine := func(name string) bool {
		return name == "all" || name == strconv.Itoa(major) || name == fmt.Sprintf("%d.%d", major, minor)
	}
	for line := range fileLines(differentialDir + "/differences.txt") {
		if f := strings.Split(line, " :: "); slices.ContainsFunc(strings.Fields(f[0]), namesEngine) {
			all = append(all, &difference{step: regexp.MustCompile(f[1]), line: regexp.MustCompile(f[2])})
		}
	}
	return all
}

// filter removes the accepted lines from a step's diff.
func (all differences) filter(step string, diff []string) []string {
	return slices.DeleteFunc(diff, func(line string) bool {
		for _, d := range all {
			if d.step.MatchString(step) && d.line.MatchString(line) {
				d.seen = true
				return true
			}
		}
		return false
	})
}
