package raft

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestWorkOnASnapshotRestsInProportionAndNeverForLong(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		work, rest time.Duration
		caused     int
	}{
		"a processor is what takes long":  {work: 2 * time.Millisecond, rest: 2 * time.Millisecond},
		"the network is":                  {work: 500 * time.Millisecond, rest: paceRest},
		"nothing is":                      {},
		"as long as it rests at the most": {work: paceRest, rest: paceRest},
		"it is not worth a rest yet":      {work: paceWork / 4, rest: paceWork / 4},
		"others have work from it":        {work: time.Millisecond, caused: 3, rest: 4 * time.Millisecond},
		"even then it rests not for long": {work: paceRest, caused: 3, rest: paceRest},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				const pieces = 40
				p := pace{caused: c.caused}
				began := time.Now()
				p.rest()
				for range pieces {
					time.Sleep(c.work)
					p.rest()
				}
				if got, want := time.Since(began), pieces*(c.work+c.rest); got != want {
					t.Errorf("%d times %v of work took %v, want %v", pieces, c.work, got, want)
				}
			})
		})
	}
}
