package compose

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/internal/state"
)

func TestUpdateKeyChangesOnlyServiceLabels(t *testing.T) {
	t.Parallel()
	const start = "services: {web: {image: a, labels: [traefik.enable=true], expose: [80]"
	for _, c := range []struct {
		without, with string
		want          state.UpdatePolicy
	}{
		{"", ", x-skep: {update: weekly}", state.UpdatePolicy{Schedule: "weekly"}},
		{", x-skep: {site: a.test}", ", x-skep: {site: a.test, update: '${WHEN:-daily}'}", state.UpdatePolicy{Schedule: "daily"}},
		{
			"", ", x-skep: {update: {schedule: 0 4 * * 0, timezone: Europe/Berlin, min_age: 0}}",
			state.UpdatePolicy{Schedule: "0 4 * * 0", Timezone: "Europe/Berlin", MinAge: "0"},
		},
	} {
		before, err := loadProjectIn(t, map[string]string{"compose.yml": start + c.without + "}}"})
		if err != nil {
			t.Fatal(err)
		}
		after, err := loadProjectIn(t, map[string]string{"compose.yml": start + c.with + "}}"})
		if err != nil {
			t.Fatal(err)
		}
		spec := after.Services[0].Spec
		if got := state.UpdatePolicyOf(spec.Annotations.Labels); got != c.want {
			t.Errorf("%s: got %+v", c.with, got)
		}
		for _, label := range state.AutoUpdateLabels() {
			delete(spec.Annotations.Labels, label)
		}
		if !proto.Equal(spec, before.Services[0].Spec) {
			t.Errorf("%s: got %v, want %v", c.with, spec, before.Services[0].Spec)
		}
	}
}

func TestInvalidUpdateKey(t *testing.T) {
	t.Parallel()
	digest := "@sha256:" + strings.Repeat("a", 64)
	for service, want := range map[string]string{
		"build: ., x-skep: {update: daily}":                                                     "the service has build",
		"image: a" + digest + ", x-skep: {update: daily}":                                       "the image has a digest",
		"image: a, x-skep: {update: true}":                                                      "must be daily, weekly, or a cron expression",
		"image: a, x-skep: {update: }":                                                          "has no schedule",
		"image: a, x-skep: {update: {min_age: 1h}}":                                             "has no schedule",
		"image: a, x-skep: {updates: daily}":                                                    "did you mean update?",
		"image: a, x-skep: {update: daily, port: 80}":                                           "has no site",
		"image: a, x-skep: {update: {schedule: daily, min-age: 1h}}":                            "did you mean min_age?",
		"image: a, x-skep: {update: {schedule: daily, min_age: 3}}":                             "min_age: \"3\" must be a duration",
		"image: a, x-skep: {update: {schedule: daily, timezone: Berlin}}":                       "must be a time zone",
		"image: a, x-skep: {update: daily}}, job: {image: 'a:latest', x-skep: {update: weekly}": "differs from that of job",
	} {
		_, err := loadProjectIn(t, map[string]string{"compose.yml": "services:\n  {web: {" + service + "}}"})
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "compose.yml:2") {
			t.Errorf("%s: got %v, want %q", service, err, want)
		}
	}
}
