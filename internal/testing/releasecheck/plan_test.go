package releasecheck

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// submatches returns the words in the first group of every match of a pattern for one line.
func submatches(pattern, text string) []string {
	var words []string
	for _, match := range regexp.MustCompile("(?m)"+pattern).FindAllStringSubmatch(text, -1) {
		words = append(words, strings.Fields(match[1])...)
	}
	return words
}

func TestPlanHasEveryTestOnce(t *testing.T) {
	t.Parallel()
	leftOut := map[string]string{
		"test-hosts":        "it is a command of its own",
		"test-upgrade":      "its parts are planned",
		"test-engines-slow": "its parts are planned",
		"chaos-short":       "chaos includes it",
	}
	planned := submatches(`^(?:normal|idle) (.*)`, read(t, root, ".ci/release-plan"))
	defined := submatches(`^([a-z-]+):`, read(t, root, "Makefile"))
	required := slices.Concat(
		slices.DeleteFunc(slices.Clone(defined), func(target string) bool { return !strings.HasPrefix(target, "test") }),
		submatches(`^([a-z-]+) `, read(t, root, ".ci/suites")),
		submatches(`^ *run ([a-z -]+)`, read(t, root, ".ci/run")),
	)
	for _, target := range required {
		if target != "build" && leftOut[target] == "" && !slices.Contains(planned, target) {
			t.Errorf("add %s to .ci/release-plan", target)
		}
	}
	for i, target := range planned {
		if !slices.Contains(defined, target) || slices.Contains(planned[:i], target) {
			t.Errorf(".ci/release-plan has %s, which is repeated or not in the Makefile", target)
		}
	}
}
