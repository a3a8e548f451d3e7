package state

import (
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
)

// Release 0.13.0 was the first to store what the tests in this file read.

func TestStoredFormatOfWithdrawals(t *testing.T) {
	t.Parallel()
	const payload = "82051a0a0b090700000000000000106410021a0208642201652a021003"
	checkStoredMessage(t, payload, &skep.BackupPlan{Withdrawals: &skep.BackupWithdrawals{
		Credentials: map[uint64]int64{7: 100}, Count: 2, UnwrittenSince: &timestamppb.Timestamp{Seconds: 100}, Error: "e",
		Written: &skep.BackupMark{Sequence: 3},
	}})
}

func TestStoredFormatOfAccessRecords(t *testing.T) {
	t.Parallel()
	const payload = "0a02100310091a0e0a02753112080a02080212020864220274312a0101320102"
	checkStoredMessage(t, payload, &skep.AccessRecord{
		Mark: &skep.BackupMark{Sequence: 3}, Version: 9,
		Users: map[string]*skep.AccessRecord_User{
			"u1": {Rights: &skep.Rights{Role: skep.Rights_READ}, ExpiresAt: &timestamppb.Timestamp{Seconds: 100}},
		},
		DashboardTokenIds: []string{"t1"}, WorkerTokenDigest: []byte{1}, ManagerTokenDigest: []byte{2},
	})
}
