package plan

import (
	"testing"

	"skep/api/skep"
)

func TestAnonymousVolumeShowsThatComposeRuns(t *testing.T) {
	t.Parallel()
	report := &skep.VolumeReport{SmallComposeVolumes: []*skep.ComposeFolder{{Project: "kv", Writer: "kv-db-1"}, {Project: "stopped"}}}
	for project, want := range map[string]bool{"kv": true, "stopped": false, "other": false} {
		if got := hasComposeWriter(report, project); got != want {
			t.Errorf("%s: got %v", project, got)
		}
	}
}
