package restic

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"

	"skep/api/skep"
)

func TestOnlyAMissingOrWrongFileIsDamage(t *testing.T) {
	t.Parallel()
	const (
		load    = "Load(<data/aa>, 9, 0) "
		lost    = "pack aa: does not exist"
		changed = "pack aa contains 2 errors: [blob bb: ciphertext verification failed]"
		damage  = "the repository is damaged: "
		fault   = "the backup storage has failed a read: "
	)
	for stderr, want := range map[string]string{
		lost:    damage + lost,
		changed: damage + "pack aa contains 2 errors",

		load + "failed: The specified key does not exist.":              damage + "Load(<data/aa>",
		"pack aa has different data in indexes: {bb cc}":                damage + "pack aa",
		load + "failed: file is too short":                              damage + "Load(<data/aa>",
		"error: LoadRaw(<index/aa>): invalid data returned":             damage + "error: LoadRaw",
		load + "failed: 403 Forbidden\n" + changed:                      damage + "pack aa",
		load + "failed: 403 Forbidden":                                  fault + "403 Forbidden",
		load + "failed: The Access Key Id does not exist.":              fault + "The Access Key",
		"List(data) failed: 503 Slow Down\n" + lost:                     fault + "503 Slow Down",
		load + "failed: EOF\npack aa contains 1 errors: [partial: EOF]": fault + "EOF",
		"check successful on second attempt, original error " + changed: "restic: check successful",

		load + "returned error, retrying after 1s: EOF\n" + load + "operation successful after 1 retries\n" + lost: damage + lost,
	} {
		var m messageLog
		_, _ = io.WriteString(&m, stderr+"\nFatal: repository contains errors\n")
		got := m.failure(&skep.BackupRepository{}, 1, nil).Error()
		if !strings.HasPrefix(got, want) || strings.Contains(got, "repository contains errors") {
			t.Errorf("%s: got %q, want %q", stderr, got, want)
		}
	}
}

func TestListThatLacksASnapshot(t *testing.T) {
	var damage error
	r := Repository{BackupRepository: &skep.BackupRepository{}, OnDamage: func(_ context.Context, err error) { damage = err }}
	fakeProgram(t, "0.18.1", `echo []; exec >&2; echo 'Load(<snapshot/aa>, 0, 0) failed: 403'; echo 'Ignoring "aa": 403'`)
	if _, err := r.History(t.Context()); !errors.Is(err, errReadFailed) || damage != nil {
		t.Errorf("a refused snapshot: got %v, and the damage %v", err, damage)
	}
	fakeProgram(t, "0.18.1", `echo []; echo 'Ignoring "aa": LoadRaw(<snapshot/aa>): invalid data returned' >&2`)
	if _, err := r.History(t.Context()); err != nil || damage == nil {
		t.Errorf("a damaged snapshot: got %v, and the damage %v", err, damage)
	}
}
