package fencingnode

import (
	"strings"
	"testing"

	"github.com/moby/moby/api/types/events"
)

func TestOnlyTheEndOfTheFirstRunCountsAsAStop(t *testing.T) {
	t.Parallel()
	for actions, want := range map[string]firstExit{
		"start die":                     {},
		"start die stop":                {stopped: true},
		"start stop die":                {stopped: true},
		"start die stop start":          {stopped: true, startedAgain: true},
		"start die stop start die stop": {stopped: true, startedAgain: true},
		"start die start die stop":      {startedAgain: true},
		"start die stop destroy":        {},
	} {
		var seen taskEvents
		for action := range strings.FieldsSeq(actions) {
			seen.change(func() { seen.record("task", events.Action(action)) })
		}
		if _, exits := seen.current(); exits["task"] != want {
			t.Errorf("%s: got %+v, want %+v", actions, exits["task"], want)
		}
	}
}
