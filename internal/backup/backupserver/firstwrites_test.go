package backupserver_test

import (
	"context"
	"testing"
	"time"

	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/store"
)

func TestARunWaitsForTheClaimToAVolumeThatWasJustWritten(t *testing.T) {
	t.Parallel()
	const volume = "sync.state..job"
	// write has only a new report show the write. It returns the transaction that stores that report.
	write := func(f *fixture) func(*store.Tx) error {
		record := func(tx *store.Tx) error {
			x := claims.NewIndex(tx.Snapshot)
			n, _ := tx.Nodes.Get("a")
			written := &skep.ReportedVolume{Name: volume, Written: true, Record: &skep.VolumeRecord{Id: "state@a"}}
			return x.Request(tx.Snapshot, n).Record(tx, &skep.VolumeReport{Volumes: []*skep.ReportedVolume{written}})
		}
		f.resign()
		f.leader.Current = func(context.Context) (*store.Snapshot, error) {
			fork := store.NewFork(f.Store.Read(), store.Config{HistoryEntries: 1})
			_, err := fork.Propose(record)
			return fork.Read(), err
		}
		f.lead()
		return record
	}
	configured(t, "the claim does not come", "sync job "+volume, func(f *fixture) {
		write(f)
		f.run(time.Hour)
		f.expectResult("but no claim yet")
	})
	configured(t, "the stored report is older than the write", "sync job "+volume, func(f *fixture) {
		record := write(f)
		f.run(15 * time.Second)
		f.Do(record) // the claim
		f.Do(record) // the ID of its volume
		f.pass(time.Hour)
		f.expectSteps("save "+volume, "state", "forget state@a swarm")
	})
}
