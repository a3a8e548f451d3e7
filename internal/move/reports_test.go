package move

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"skep/api/skep"
	"skep/internal/backup/backuptest"
	"skep/store"
)

func TestPlanWaitsForALateReport(t *testing.T) {
	t.Parallel()
	for _, delay := range []time.Duration{0, 20 * time.Second, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			s, began := backuptest.New(t, "db a data"), time.Now()
			confirmed := s.Store.Read()
			s.EditClaims(func(c *skep.VolumeClaim) { c.VolumeId = "" })
			server := &Server{ReportPatience: time.Minute, Current: func(context.Context) (*store.Snapshot, error) {
				if time.Since(began) < delay {
					return s.Store.Read(), nil
				}
				return confirmed, nil
			}}
			_, err := server.reported(t.Context(), &skep.PlanVolumeMovesRequest{Volume: "data"})
			if waited := time.Since(began); err != nil || waited != min(delay, time.Minute) {
				t.Errorf("waited %v for a report that takes %v: %v", waited, delay, err)
			}
		})
	}
}
