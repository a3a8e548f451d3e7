package engines

import (
	"cmp"
	"os"
	"path/filepath"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
)

// TestBackups runs the scripts about backups. Each disaster has one type of storage here, and the other in TestSoakBackups.
func TestBackups(t *testing.T) {
	t.Parallel()
	release := "RELEASE=" + releasedBinaries(t, latestRelease)
	runBackupScripts(t, map[string]string{
		"node_lost": "STORAGE=s3", "all_lost": "STORAGE=sftp", "consistency": "ROUNDS=2", "pause": "STORAGE=folder",
		"dumps": "STORAGE=folder", "break_in": "STORAGE=rest", "record": release, "project": release,
		"stack": "STORAGE=folder", "room": "STORAGE=folder", "new_manager": "STORAGE=folder", "elsewhere": "STORAGE=folder",
		"undo": "STORAGE=folder", "undo_elsewhere": "STORAGE=folder", "removed": "STORAGE=folder",
		"migrated": "STORAGE=folder", "update": "STORAGE=folder", "guide": "STORAGE=folder", "with_data_defaults": "STORAGE=folder",
		"mounts": release, "with_data": "STORAGE=folder", "with_data_jobs": "STORAGE=folder",
		"survivor": "STORAGE=folder", "survivor_by_hand": "STORAGE=folder", "withdrawals": release, "later_image": "STORAGE=folder",
		"second_server": "STORAGE=folder", "stack_move": "STORAGE=folder", "unsaved": "STORAGE=folder", "built_data": "STORAGE=folder",
		"corrected_mount": "STORAGE=folder",
	})
}

// TestBackupNumbers measures a first and a later backup beside plain restic. BENCH_MIB overrides the size of the volume.
func TestBackupNumbers(t *testing.T) {
	if os.Getenv("SKEP_NUMBERS") == "" {
		t.Skip("make bench-backup runs it; use an idle machine")
	}
	runBackupScripts(t, map[string]string{"numbers": "MIB=" + cmp.Or(os.Getenv("BENCH_MIB"), "2048")})
}

// TestUpdateNumbers measures up --backup and rollback --with-data. BENCH_MIB overrides the size of the volume.
func TestUpdateNumbers(t *testing.T) {
	if os.Getenv("SKEP_NUMBERS") == "" {
		t.Skip("make bench-update runs it; use an idle machine")
	}
	variables := "MIB=" + cmp.Or(os.Getenv("BENCH_MIB"), "2048") + " ROUNDS=" + cmp.Or(os.Getenv("BENCH_ROUNDS"), "3")
	runBackupScripts(t, map[string]string{"update_numbers": variables})
}

// runBackupScripts runs scripts of testdata/backup, each with some variables and with the files that they share.
func runBackupScripts(t *testing.T, variables map[string]string) {
	t.Helper()
	var paths []string
	dir, shared := t.TempDir(), must(os.ReadFile("testdata/backup/shared.txtar"))
	for name, assignments := range variables {
		script := "env " + assignments + "\n" + string(must(os.ReadFile("testdata/backup/"+name+".txtar"))) + string(shared)
		paths = append(paths, filepath.Join(dir, name+".txtar"))
		if err := os.WriteFile(paths[len(paths)-1], []byte(script), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	testscript.Run(t, params(t, paths))
}
