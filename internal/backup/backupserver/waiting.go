package backupserver

import (
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/model"
)

// maxRepeats is how often a run saves some data again after its node has stalled or gone away in the middle.
const maxRepeats = 3

// awaited is what a run is waiting for.
type awaited struct {
	run   uint64
	what  string
	since time.Time
}

// await notes what the run is waiting for from now on.
func (r *runner) await(what string) {
	if last := r.awaited.Load(); last == nil || last.run != r.number || last.what != what {
		r.awaited.Store(&awaited{r.number, what, r.Now()})
	}
}

// addWaiting adds to a plan, which may be nil, what its run is waiting for.
func (l *Leader) addWaiting(plan *skep.BackupPlan) {
	if a := l.awaited.Load(); a != nil && a.run == running(plan).GetNumber() {
		plan.WaitingFor, plan.WaitingSince = a.what, timestamppb.New(a.since)
	}
}

// describe names some items of one node.
func describe(items []*coverage.Item) string {
	var titles []string
	for _, i := range items {
		titles = append(titles, coverage.Title(i.Name))
	}
	return clip(strings.Join(titles, ", ") + " on node " + items[0].Hostname)
}

// repeatIfCutOff gives the error of a request the kind Unavailable if no answer came, as when swarmd restarts.
func (r *runner) repeatIfCutOff(id string, err error) error {
	if err == nil || model.KindOf(err) != model.Unknown || !r.mayRepeat(id) {
		return err
	}
	return model.Errorf(model.Unavailable, "%w", err)
}

// mayRepeat uses up one repeat of a request, if any is left. The node then gets the whole patience to return, however
// long the request has taken.
func (r *runner) mayRepeat(id string) bool {
	if r.repeats[id] == maxRepeats {
		return false
	}
	r.repeats[id]++
	delete(r.deadlines, wait{id, patience})
	return true
}
