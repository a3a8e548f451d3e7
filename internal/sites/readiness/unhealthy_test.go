package readiness_test

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/store"
	"skep/store/collection"
)

func TestHangingHealthCheckHasFiveMinutes(t *testing.T) {
	t.Parallel()
	const period = 35 * time.Second // the interval, and Docker's timeout
	every := func(_ *swarm, n uint32) uint32 { return n }
	for name, c := range map[string]struct {
		retries int32
		// failures returns the streak after the nth check.
		failures func(s *swarm, n uint32) uint32
		want     uint32
	}{
		"it hangs":             {0, every, 10},
		"its files allow more": {20, every, 20},
		"it passes once":       {0, func(_ *swarm, n uint32) uint32 { return n - n/8*7 + n/16*7 }, 17},
		"its node stalls": {0, func(_ *swarm, n uint32) uint32 {
			if n == 3 {
				<-time.After(10 * time.Minute) // in fake time
			}
			return n
		}, 12},
		"the leader changes": {0, func(s *swarm, n uint32) uint32 {
			if n == 5 {
				s.elect()
			}
			return n
		}, 14},
	} {
		t.Run(name, func(t *testing.T) {
			inSwarm(t, func(s *swarm) {
				s.add("db", &api.ContainerSpec{Healthcheck: &api.HealthConfig{Interval: durationpb.New(5 * time.Second), Retries: c.retries}})
				s.editTask("db", func(db *api.Task) { state.SetCheckRetries(db, 61) })
				n := uint32(0)
				for stopped := false; !stopped && n < 61; {
					n++
					<-time.After(period)
					container := &skep.TaskContainer{TaskId: "db", State: skep.TaskContainer_RUNNING, FailedChecks: c.failures(s, n)}
					s.update(func(tx *store.Tx) error {
						report := &skep.VolumeReport{Containers: []*skep.TaskContainer{container}}
						return collection.Inventories().Put(tx, &skep.NodeInventory{NodeId: "engine", Report: report})
					})
					db, _ := s.store.Read().Tasks.Get("db")
					stopped = state.DesiredOnNode(db) == api.TaskState_SHUTDOWN
				}
				s.report("db", api.TaskState_SHUTDOWN, "shutdown")
				db, _ := s.store.Read().Tasks.Get("db")
				if n != c.want || db.Status.State != api.TaskState_FAILED || !state.Unhealthy(db) {
					t.Errorf("got %v after %d checks, want a kill after %d", db.Status, n, c.want)
				}
			})
		})
	}
}
