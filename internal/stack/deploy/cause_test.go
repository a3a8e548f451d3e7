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
		"a removed site":       {"it is down\nNext: see 'swarmctl service logs web'; fix it.", true, true, "web", "it is down", "Next: fix it."},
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

func TestRewordedCauseKeepsItsMeaning(t *testing.T) {
	t.Parallel()
	d := &skep.StackDeploy{
		FailedService: "web", Options: &skep.DeployOptions{Up: true},
		Services: []*skep.DeployedService{{Name: "web"}, {Name: "app"}},
	}
	storeCause(d, serviceFailure("app", "the guest is broken\nRead its logs."))
	AddToCause(d, "The other site fails.")
	if got := Failure(d); got.Subject != remark.Service("app") || got.Next != "Read its logs.\nThe other site fails." {
		t.Errorf("got %+v", got)
	}
	if got := FailureAfterRemoval(d); got.Text != "the guest is broken" || got.Next != "The other site fails." {
		t.Errorf("after the removal, got %+v", got)
	}

	d.Cause = "it was cancelled" // by a leader of release 0.13.0
	if got := Failure(d); got.Subject != remark.Service("web") || got.Text != d.Cause || got.Next != "" {
		t.Errorf("with outdated parts, got %+v", got)
	}
}

func TestHasExited(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		reason, coded string
		want          bool
	}{
		"reworded":                  {"it is done", "it is done", true},
		"stored by release 0.13.0":  {"it exited with status 0 and is not running", "", true},
		"changed by release 0.13.0": {"a task may still run", "it is done", false},
		"running":                   {"", "", false},
	} {
		if got := HasExited(&skep.DeployedService{Finished: true, Reason: c.reason, AllExitedReason: c.coded}); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
