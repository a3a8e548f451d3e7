package verdict

import "testing"

func TestCutRemedies(t *testing.T) {
	t.Parallel()
	const storedByRelease13 = "it answers 500. Next: migrate"
	for _, line := range []string{WithRemedies("it answers 500", "migrate"), storedByRelease13} {
		if failure, remedies := CutRemedies(line); failure != "it answers 500" || remedies != "Next: migrate" {
			t.Errorf("%q: got %q and %q", line, failure, remedies)
		}
	}
}
