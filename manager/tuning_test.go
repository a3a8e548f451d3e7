package manager

import (
	"testing"

	"skep/api"
	"skep/raft"
)

func TestTuningCoversEveryRaftSetting(t *testing.T) {
	t.Parallel()
	got := tuningOf(&api.RaftConfig{SnapshotInterval: 7, KeepOldSnapshots: 3, LogEntriesForSlowFollowers: 11, HeartbeatTick: 2, ElectionTick: 30})
	if want := (raft.Tuning{SnapshotEntries: 7, KeepSnapshots: 3, KeepEntries: 11, HeartbeatTicks: 2, ElectionTicks: 30}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
