package samples

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

func TestEveryReleaseHasASample(t *testing.T) {
	t.Parallel()
	suites := must(os.ReadFile("../../../test/suites.mk"))(t)
	commits := strings.Fields(string(regexp.MustCompile(`(?m)^RELEASES := (.*)`).FindSubmatch(suites)[1]))
	if have := releases(t); len(have) != len(commits) {
		t.Errorf("there are %d releases, and samples of %v: add the missing one as docs/contributing/stored-formats.md describes", len(commits), have)
	}
}
