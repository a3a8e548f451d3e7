package operation

import (
	"fmt"
	"time"

	"skep/api/skep"
	"skep/internal/volumes/claims"
	"skep/store"
)

const (
	// StartTimeout limits each phase after the claims have moved. The policy of the services applies again afterwards.
	StartTimeout = 10 * time.Minute
	// FailTimeout is how long the tasks may fail on their moved or restored data, as while a service that they need starts.
	FailTimeout = time.Minute
	// probation is how long a task must run on its moved or restored data. One that cannot use the data is reported as
	// running too, until it exits.
	probation = 5 * time.Second
)

// Lasted reports whether a task that began to run at since has done so for long enough to count as started.
func (d *Deadlines) Lasted(since time.Time) bool { return d.Expired(since, probation) }

// Unconfirmed names the first of some claims whose volume the destination has not marked, or returns "".
func Unconfirmed(s *store.Snapshot, to *skep.MoveEndpoint, claimed []*skep.VolumeClaim) string {
	x := claims.NewIndex(s)
	for _, c := range claimed {
		if !x.Marked(c) {
			return fmt.Sprintf("node %s has not confirmed volume %s", to.Hostname, c.Volume)
		}
	}
	return ""
}
