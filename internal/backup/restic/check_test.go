package restic

import (
	"errors"
	"io"
	"testing"

	"skep/api/skep"
)

func TestStorageThatResticWouldRetryStopsIt(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]error{
		"Remove(<snapshot/aa>) returned error, retrying after 1s: The object is locked by the bucket policy.":      ErrAppendOnly,
		"Remove(<snapshot/aa>) returned error, retrying after 1s: Error response code ObjectLockedByBucketPolicy.": ErrAppendOnly,
		"Remove(<lock/aa>) returned error, retrying after 1s: The object is locked by the bucket policy.":          ErrLocksStay,
		"Save(<data/aa>) returned error, retrying after 21.5s: 507 Insufficient Storage":                           ErrFull,
		"Load(<data/aa>, 9, 0) returned error, retrying after 21.5s: 403 Forbidden":                                errReadFailed,
		"Save(<data/aa>) returned error, retrying after 1.2s: 507 Insufficient Storage":                            nil,
		"Save(<data/aa>) returned error, retrying after 21.5s: Quota exceeded for requests per minute":             nil,
	} {
		stopped := false
		m := messageLog{giveUp: func() { stopped = true }, storage: storageLog{tagging: true}}
		_, _ = io.WriteString(&m, line+"\n")
		if err := m.failure(&skep.BackupRepository{}, 1, nil); stopped != (want != nil) || stopped && !errors.Is(err, want) {
			t.Errorf("%s: stopped: %t, with %v; want %v", line, stopped, err, want)
		}
	}
}

func TestRepairedSnapshotIsNoBackup(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		original, tag string
		size          uint64
		stays         bool
	}{
		"committed":              {"bb", "method=paused", 9, true},
		"repaired":               {"bb", "repaired", 9, false},
		"repaired with --forget": {"aa", "method=paused", 9, false},
		"rewritten":              {"aa", "method=paused", 5, true},
		"a copied state":         {"aa", "method=state", 9, true},
	} {
		l := listedSnapshot{Original: c.original, Tags: []string{wholeTag, c.tag}}
		l.Summary.Bytes = &c.size
		if left := withoutRepaired([]listedSnapshot{l, {Tags: []string{manifestTag, "size=aa:9"}}}); (len(left) == 2) != c.stays {
			t.Errorf("%s: got %v", name, left)
		}
	}
}
