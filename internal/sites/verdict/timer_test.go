package verdict_test

import (
	"testing"
	"time"

	"skep/internal/sites/verdict"
)

func TestLimits(t *testing.T) {
	t.Parallel()
	const paused, start, errors = -1, 5 * time.Minute, 30 * time.Second
	written := verdict.Limit{Length: 20 * time.Second, Written: true}
	for name, c := range map[string]struct {
		facts  verdict.Facts
		want   time.Duration
		reason string
	}{
		"it works":                    {facts: verdict.Facts{Row: verdict.Works, AtWork: "db"}},
		"no port yet":                 {facts: verdict.Facts{Held: true, Starting: true}, want: start},
		"held back without answer":    {facts: verdict.Facts{Held: true, Row: verdict.NoAnswer}, want: start},
		"no answer":                   {facts: verdict.Facts{Row: verdict.NoAnswer}, want: errors},
		"a wrong port":                {facts: verdict.Facts{Held: true, Row: verdict.OtherPort}, want: errors},
		"502 while it is busy":        {facts: verdict.Facts{Row: verdict.BadGateway, Busy: true}, want: start},
		"500 while it is busy":        {facts: verdict.Facts{Row: verdict.ServerError, Busy: true}, want: errors},
		"500 during a migration":      {facts: verdict.Facts{Held: true, Row: verdict.ServerError, Migrating: true}, want: start},
		"503":                         {facts: verdict.Facts{Row: verdict.NewMaintenance, AtWork: "db"}, want: time.Minute},
		"500 during work":             {facts: verdict.Facts{Row: verdict.ServerError, AtWork: "db"}, want: paused, reason: "db is at work on its data"},
		"500 during a restore":        {facts: verdict.Facts{Row: verdict.ServerError, Restoring: true}, want: paused, reason: "a restore of its data has yet to end"},
		"500 before its dependency":   {facts: verdict.Facts{Row: verdict.ServerError, Pending: "db"}, want: paused, reason: "db is not ready yet"},
		"work that holds nothing up":  {facts: verdict.Facts{Held: true, Starting: true, AtWork: "db"}, want: paused},
		"a written limit and work":    {facts: verdict.Facts{Held: true, Row: verdict.ServerError, StartLimit: written, AtWork: "db"}, want: written.Length},
		"a written limit, when ready": {facts: verdict.Facts{Row: verdict.ServerError, StartLimit: written}, want: errors},
		"a guest may be starting":     {facts: verdict.Facts{Row: verdict.OtherPort, GuestMayStart: true}, want: start},
		"a wrong port beside work":    {facts: verdict.Facts{Held: true, Row: verdict.OtherPort, OthersBusy: true}, want: start},
		"a late task and work":        {facts: verdict.Facts{Held: true, Late: true, Row: verdict.OtherPort, Busy: true, AtWork: "db"}, want: errors},
		"work after the timeout":      {facts: verdict.Facts{Row: verdict.BadGateway, Busy: true, AtWork: "db", OutOfTime: true}, want: errors},
		"500 before convergence":      {facts: verdict.Facts{Row: verdict.ServerError, Unconverged: true}, want: paused, reason: "a service has not converged"},
		"a written limit and silence": {
			facts: verdict.Facts{Held: true, Starting: true, StartLimit: written, Silent: true},
			want:  paused, reason: "a node or the proxy is slow to respond",
		},
	} {
		if !c.facts.StartLimit.Written {
			c.facts.StartLimit.Length = start
		}
		now := time.Unix(1e9, 0)
		timer, want := verdict.Timer{Start: verdict.Clock{Since: now}}, verdict.Deadline{At: now.Add(c.want)}
		if c.want == paused {
			want = verdict.Deadline{Reason: c.reason}
		}
		if got := timer.Advance(now, verdict.LimitsOf(c.facts)); got != want {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
}

func TestWorkIsNamedOnceTheStartIsOverdue(t *testing.T) {
	t.Parallel()
	now := time.Unix(1e9, 0)
	timer, facts := verdict.Timer{}, verdict.Facts{Held: true, Starting: true, StartLimit: verdict.Limit{Length: 5 * time.Minute}}
	timer.Advance(now, verdict.LimitsOf(facts))
	facts.AtWork = "db"
	timer.Advance(now.Add(time.Minute), verdict.LimitsOf(facts))
	if got := timer.Advance(now.Add(5*time.Minute), verdict.LimitsOf(facts)); got.Reason != "db is at work on its data" {
		t.Errorf("got %v during the work", got)
	}
	facts.AtWork = ""
	if got := timer.Advance(now.Add(time.Hour), verdict.LimitsOf(facts)); !got.At.Equal(now.Add(time.Hour + 4*time.Minute)) {
		t.Errorf("got %v, want the four minutes that were left", got)
	}
}
