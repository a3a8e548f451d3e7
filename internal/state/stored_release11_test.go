package state

import (
	"encoding/hex"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
)

// Release 0.11.0 was the first to store what the tests in this file read.

func TestStoredFormatOfRollbacksWithData(t *testing.T) {
	t.Parallel()
	const payload = "0a026231120473686f701803220a0a0273311202086418032a04636f6e66420272314a0a0a02646212026e311801500560046a0466756c6c70047a037765628001018801019a01027230"
	want := &skep.DataRollback{
		Id: "b1", Stack: "shop", Revision: 3, Except: []string{"conf"}, RestoreIds: []string{"r1"},
		Backup: &skep.StackBackup{SnapshotId: "s1", Time: &timestamppb.Timestamp{Seconds: 100}, Revision: 3},
		Pulls:  []*skep.PlannedPull{{Service: "db", NodeId: "n1", Required: true}},
		Phase:  skep.DataRollback_ENDED, Outcome: skep.DataRollback_INCOMPLETE, Failure: "full",
		FormerRevision: 4, Resumable: []string{"web"}, StaysStopped: true, Repeats: true, EarlierRestoreIds: []string{"r0"},
	}
	if got, _ := DataRollbackOf(storedResource(t, "skep.data-rollback", "DataRollback", payload)); !proto.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestStoredFormatOfUpdateBackups(t *testing.T) {
	t.Parallel()
	const payload = "9203100a0473686f7012026431180720032801"
	want := &skep.BackupPlan{Updates: []*skep.UpdateBackup{{Stack: "shop", DeployId: "d1", Run: 7, Revision: 3, Saved: true}}}
	checkStoredMessage(t, payload, want)
}

func TestStoredFormatOfBackupContexts(t *testing.T) {
	t.Parallel()
	const payload = "0a020864120c0a0473686f701003200128011a0773686f705f6462220473686f707a0464623a31"
	want := &skep.BackupContext{
		SavedAt: &timestamppb.Timestamp{Seconds: 100}, Crashing: []string{"shop_db"}, UpdateOf: "shop", Images: []string{"db:1"},
		Stacks: []*skep.BackedUpStack{{Name: "shop", Revision: 3, Differs: true, AfterFailedRollback: true}},
	}
	checkStoredMessage(t, payload, want)
}

func checkStoredMessage(t *testing.T, payload string, want proto.Message) {
	t.Helper()
	stored, err := hex.DecodeString(payload)
	if err != nil {
		t.Fatal(err)
	}
	got := want.ProtoReflect().New().Interface()
	if err := proto.Unmarshal(stored, got); err != nil || !proto.Equal(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
}
