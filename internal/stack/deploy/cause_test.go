package deploy

import (
	"testing"

	"skep/api/skep"
	"skep/internal/stack/remark"
)

func TestFailureOfAStoredCause(t *testing.T) {
	t.Parallel()
	const see = "See 'swarmctl service ps --all web'."
	for name, c := range map[string]struct {
		cause               string
		up, removed         bool
		subject, text, next string
	}{
		"stack deploy":         {"service web failed\n" + see, false, false, "web", "service web failed\n" + see, ""},
		"up":                   {"service web failed\n" + see, true, false, "web", "service web failed", see},
		"a task's remedy":      {"service web answers 500. Next: migrate", true, false, "web", "service web answers 500", "Next: migrate"},
		"a removed service":    {"service web failed\n" + see, false, true, "web", "service web failed", ""},
		"a removed site":       {"it is down\nNext: " + seeLogs("web") + "; fix it.", true, true, "web", "it is down", "Next: fix it."},
		"a guest of the owner": {"service app failed\nSee 'swarmctl service ps app'.", true, true, "app", "service app failed", "See 'swarmctl service ps app'."},
	} {
		d := &skep.StackDeploy{
			Cause: c.cause, FailedService: "web", Options: &skep.DeployOptions{Up: c.up},
			Services: []*skep.DeployedService{{Name: "web"}, {Name: "app"}},
		}
		got := Failure(d)
		if c.removed {
			got = FailureAfterRemoval(d)
		}
		if got.Subject != remark.Service(c.subject) || got.Text != c.text || got.Next != c.next {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}
