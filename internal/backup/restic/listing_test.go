package restic

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"skep/api/skep"
)

func TestOneDamagedSnapshotHidesNoOther(t *testing.T) {
	t.Parallel()
	r, ctx := newRepository(t, t.TempDir()), t.Context()
	for _, dataID := range []string{"A", "B", "C"} {
		_, err := saveText(t, r, Subject{DataID: dataID}, "rows")
		must(t, err)
	}
	ids, err := r.fileIDs(ctx, "snapshots")
	must(t, err)
	damaged, gone, intact := ids[0], ids[1], ids[2]
	flip(t, filepath.Join(r.Location, "snapshots", damaged))
	must(t, os.Remove(filepath.Join(r.Location, "snapshots", gone)))

	var damage error
	r.OnDamage = func(_ context.Context, err error) { damage = err }
	listed, err := r.listTagged(ctx, skepTag)
	must(t, err)
	if got := idsOf(listed); !slices.Equal(got, []string{intact}) || damage == nil {
		t.Errorf("listed %v with the damage %v, want only %s and a damage", got, damage, intact)
	}
	must(t, r.readSnapshots(ctx, []string{gone, intact}))
	if err := r.readSnapshots(ctx, ids); !errors.Is(err, ErrDamaged) {
		t.Errorf("reading back all snapshots: got %v, want a damage", err)
	}
	must(t, r.Forget(ctx, []string{gone, intact}))
	if left, _ := r.fileIDs(ctx, "snapshots"); !slices.Equal(left, []string{damaged}) {
		t.Errorf("%v are left, want only %s", left, damaged)
	}
}

func TestListGoesOnAfterResticStopsAtASnapshot(t *testing.T) {
	bad, foreign, good := strings.Repeat("a", 64), strings.Repeat("b", 64), strings.Repeat("c", 64)
	stopsWith := func(status, message string) {
		fakeProgram(t, "0.20.0", `case "$*" in
*" list "*) echo `+bad+` `+foreign+` `+good+`;;
*--tag*|*`+bad+`*) printf '%s\n' `+message+` >&2; exit `+status+`;;
*) echo '[{"id": "`+foreign+`"}, {"id": "`+good+`", "tags": ["skep"]}]';;
esac`)
	}
	r := Repository{BackupRepository: &skep.BackupRepository{}}

	stopsWith("1", `'failed to load snapshot aaaaaaaa: LoadRaw(<snapshot/aaaaaaaaaa>): invalid data returned'`)
	listed, err := r.listTagged(t.Context(), skepTag)
	if got := idsOf(listed); err != nil || !slices.Equal(got, []string{good}) {
		t.Errorf("a damaged snapshot: got %v and %v, want only %s", got, err, good)
	}

	stopsWith("1", `'Load(<snapshot/aaaaaaaaaa>, 0, 0) failed: 403' 'failed to load snapshot aaaaaaaa: 403'`)
	if _, err := r.listTagged(t.Context(), skepTag); !errors.Is(err, errReadFailed) {
		t.Errorf("a refused snapshot: got %v, want a failed read", err)
	}

	stopsWith("130", `'failed to load snapshot aaaaaaaa: context canceled'`)
	if listed, err := r.listTagged(t.Context(), skepTag); err == nil {
		t.Errorf("an interrupted restic: got %v, want an error", idsOf(listed))
	}
}

func TestListsMoreSnapshotsThanFitInOneCommand(t *testing.T) {
	fakeProgram(t, "0.20.0", `printf '['; for word; do case $word in 0*) printf '{"id": "%s"},' "$word";; esac; done; echo '{}]'`)
	ids := make([]string, 100_000) // Linux accepts at most 6 MiB of arguments
	for i := range ids {
		ids[i] = fmt.Sprintf("%064x", i)
	}
	listed, err := Repository{BackupRepository: &skep.BackupRepository{}}.listIntact(t.Context(), ids)
	must(t, err)
	got := slices.DeleteFunc(idsOf(listed), func(id string) bool { return id == "" })
	if !slices.Equal(got, ids) {
		t.Errorf("listed %d snapshots, want all %d", len(got), len(ids))
	}
}
