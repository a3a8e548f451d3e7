package engines

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// visit is one request of a visitor. It has either a version or a failure.
type visit struct {
	began, ended     time.Time
	version, failure string
}

// siteDown stands for the version of a site that fails requests.
const siteDown = "down"

func (v visit) saw() string { return cmp.Or(v.version, siteDown) }

// visits is a visitor's record, in the order in which the requests began.
type visits []visit

func (r visits) where(keep func(visit) bool) visits {
	return slices.DeleteFunc(slices.Clone(r), func(v visit) bool { return !keep(v) })
}

func (r visits) since(t time.Time) visits {
	return r.where(func(v visit) bool { return v.began.After(t) })
}

func (r visits) showing(version string) visits {
	return r.where(func(v visit) bool { return v.saw() == version })
}

// failingBeyond returns the record of a visitor who would have given up after limit.
func (r visits) failingBeyond(limit time.Duration) visits {
	r = slices.Clone(r)
	for i, v := range r {
		if v.failure == "" && v.ended.Sub(v.began) > limit {
			r[i].version, r[i].failure = "", fmt.Sprintf("no answer within %v", limit)
		}
	}
	return r
}

// answerTimes returns when the good answers arrived, in order.
func (r visits) answerTimes() []time.Time {
	var times []time.Time
	for _, v := range r {
		if v.failure == "" {
			times = append(times, v.ended)
		}
	}
	slices.SortFunc(times, time.Time.Compare)
	return times
}

// gap returns the longest time between two good answers.
func (r visits) gap() (longest time.Duration) {
	times := r.answerTimes()
	for i := 1; i < len(times); i++ {
		longest = max(longest, times[i].Sub(times[i-1]))
	}
	return longest
}

// durations returns how long the good answers took, in ascending order.
func (r visits) durations() (all []time.Duration) {
	for _, v := range r {
		if v.failure == "" {
			all = append(all, v.ended.Sub(v.began))
		}
	}
	slices.Sort(all)
	return all
}

// alternation returns for how long after the first answer of a version new requests still got another one.
func (r visits) alternation(version string) time.Duration {
	first := r.showing(version).answerTimes()[0]
	others := r.since(first).where(func(v visit) bool { return v.failure == "" && v.version != version })
	if len(others) == 0 {
		return 0
	}
	return others[len(others)-1].began.Sub(first)
}

// droppedTogether reports whether all visits got 502 and were open at the same moment, as when a server exits.
func (r visits) droppedTogether() bool {
	for _, v := range r {
		if !strings.HasPrefix(v.failure, "502 ") || len(r.since(v.ended)) > 0 {
			return false
		}
	}
	return true
}

// timeline has a line for each run of equal answers, with its time from origin.
func (r visits) timeline(origin time.Time) string {
	var text strings.Builder
	for len(r) > 0 {
		first := r[0]
		n := slices.IndexFunc(r, func(v visit) bool { return v.version != first.version || v.failure != first.failure })
		if n < 0 {
			n = len(r)
		}
		fmt.Fprintf(&text, "%+7.1f s %4d × %s\n", first.began.Sub(origin).Seconds(), n, cmp.Or(first.failure, first.version))
		r = r[n:]
	}
	return text.String()
}

// visitedStep is a command, and what a visitor may see of it.
type visitedStep struct {
	began, returned time.Time
	before, after   string // versions, or siteDown
	disruptive      bool
}

func (s visitedStep) forbids(v visit) bool {
	switch {
	case v.ended.Before(s.began):
		return v.saw() != s.before
	case v.began.After(s.returned):
		return v.saw() != s.after
	case s.disruptive:
		return false
	}
	return v.saw() != s.before && v.saw() != s.after
}

func TestWhatAStepForbids(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		began                 int64
		version               string
		disruptive, forbidden bool
	}{
		"a failure between steps":              {began: 5, disruptive: true, forbidden: true},
		"a failure in a seamless step":         {began: 15, forbidden: true},
		"a failure in a disruptive step":       {began: 15, disruptive: true},
		"a request that the step has cut off":  {began: 9, disruptive: true},
		"the old version in a seamless step":   {began: 15, version: "old"},
		"a third version in a seamless step":   {began: 15, version: "other", forbidden: true},
		"a failure after the command":          {began: 21, disruptive: true, forbidden: true},
		"the old version after the command":    {began: 21, version: "old", forbidden: true},
		"the new version after the command":    {began: 21, version: "new"},
		"the new version before it is shipped": {began: 5, version: "new", forbidden: true},
	} {
		step := visitedStep{began: time.Unix(10, 0), returned: time.Unix(20, 0), before: "old", after: "new", disruptive: c.disruptive}
		if got := step.forbids(visit{began: time.Unix(c.began, 0), ended: time.Unix(c.began+2, 0), version: c.version}); got != c.forbidden {
			t.Errorf("%s: forbidden = %v, want %v", name, got, c.forbidden)
		}
	}
}

func TestSlowAnswerCountsAsFailure(t *testing.T) {
	t.Parallel()
	record := visits{
		{began: time.Unix(0, 0), ended: time.Unix(21, 0), version: "old"},
		{began: time.Unix(2, 0), ended: time.Unix(22, 0), version: "old"},
	}.failingBeyond(20 * time.Second)
	if record[0].saw() != siteDown || record[1].saw() != "old" {
		t.Errorf("got\n%s", record.timeline(time.Unix(0, 0)))
	}
}
