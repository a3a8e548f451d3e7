package restic

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"skep/api/skep"
)

// storedFiles returns the files of a repository that match a pattern.
func storedFiles(t *testing.T, r Repository, pattern string) []string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(r.Location, pattern))
	must(t, err)
	return files
}

// flip changes one bit of a file. A second call changes it back.
func flip(t *testing.T, file string) {
	t.Helper()
	content, err := os.ReadFile(file)
	must(t, err)
	content[40] ^= 1
	must(t, os.Chmod(file, 0o600))
	must(t, os.WriteFile(file, content, 0o600))
}

func TestReadBackCoversTheAddedFilesWithinItsLimit(t *testing.T) {
	t.Parallel()
	r, ctx := newRepository(t, t.TempDir()), t.Context()
	r.CacheDir = t.TempDir()
	_, err := saveText(t, r, Subject{DataID: "A"}, "earlier")
	must(t, err)
	earlier, err := r.ListFiles(ctx)
	must(t, err)
	oldPacks := storedFiles(t, r, "data/*/*")
	const size = 200_000
	random := make([]byte, size)
	_, _ = rand.Read(random)
	_, err = saveText(t, r, Subject{DataID: "B"}, string(random))
	must(t, err)

	for _, file := range oldPacks {
		flip(t, file)
	}
	must(t, r.ReadBack(ctx, earlier))

	added := slices.DeleteFunc(storedFiles(t, r, "data/*/*"), func(file string) bool { return slices.Contains(oldPacks, file) })
	for _, file := range added {
		flip(t, file)
		info, err := os.Stat(file)
		must(t, err)
		isLarge := info.Size() > size
		if err := r.ReadBack(ctx, earlier); !errors.Is(err, ErrDamaged) {
			t.Errorf("a damaged pack of %d bytes: got %v", info.Size(), err)
		}
		if isLarge {
			must(t, r.readBack(ctx, earlier, size))
		}
		flip(t, file)
	}
}

func TestRefusedReadBackIsNoDamage(t *testing.T) {
	id := strings.Repeat("a", 64)
	fakeProgram(t, "0.19.1", fmt.Sprintf(`case "$2 $3 $4" in
		"list --no-lock index") echo %[1]s ;;
		"cat index "*) echo '{"packs":[{"id":"%[1]s"}]}' ;;
		"cat pack "*) echo half; echo 'Load(<data/aa>, 0, 0) failed: 403 Forbidden' >&2; exit 1 ;;
		esac`, id))
	if err := (Repository{BackupRepository: &skep.BackupRepository{}}).ReadBack(t.Context(), nil); !errors.Is(err, errReadFailed) {
		t.Errorf("got %v", err)
	}
}

func TestAccessRecordIsReadBack(t *testing.T) {
	id := strings.Repeat("a", 64)
	fakeProgram(t, "0.19.1", fmt.Sprintf(`case "$2 $3 $4" in
		backup*) : >saved ;;
		"list --no-lock index") [ ! -e saved ] || echo %[1]s ;;
		"cat index "*) echo '{"packs":[{"id":"%[1]s"}]}' ;;
		"cat pack "*) echo other ;;
		esac`, id))
	record := AccessSnapshot{Mark: &skep.BackupMark{SwarmId: "swarm"}}
	err := Repository{BackupRepository: &skep.BackupRepository{}}.SaveAccess(t.Context(), record, func(io.Writer) error { return nil })
	if !errors.Is(err, ErrDamaged) {
		t.Errorf("got %v", err)
	}
}

// restic would take the file for a lost one, and drop its contents from the index or from a snapshot.
func TestRepairEndsAtAFailedRead(t *testing.T) {
	dir := fakeProgram(t, "0.19.1", `[ "$2" = repair ] || : >went-on; echo 'Load(<data/aa>, 9, 0) failed: connection reset' >&2`)
	err := Repository{BackupRepository: &skep.BackupRepository{}}.Repair(t.Context(), &skep.BackupMark{})
	if _, missing := os.Stat(dir + "/went-on"); !errors.Is(err, errReadFailed) || missing == nil {
		t.Errorf("got %v, and it went on: %t", err, missing == nil)
	}
}

func TestStatusTellsWaitingFromReading(t *testing.T) {
	t.Parallel()
	for done, want := range map[string]bool{"": false, "0 0 0": false, "1 2 3 4 4": false, "1 9 9 9 9": true, "1 1 1 2 2 2": true} {
		var s statusLog
		for bytes := range strings.FieldsSeq(done) {
			s.add([]byte(`{"message_type":"status","bytes_done":` + bytes + "}\n"))
		}
		if got := s.mostlyWaited(); got != want {
			t.Errorf("%q: got %t", done, got)
		}
	}
}

func TestDamageInAMessageOfJSON(t *testing.T) {
	t.Parallel()
	var m messageLog
	_, _ = m.Write([]byte(`{"message_type":"error","message":"  tree aa: file \"f\" blob bb not found in index\n"}` + "\n"))
	if err := m.failure(&skep.BackupRepository{}, 1, nil); !errors.Is(err, ErrDamaged) {
		t.Errorf("got %v", err)
	}
}
