//go:build slow

package engines

import (
	"path/filepath"
	"testing"
)

// TestSlowBackups adds faults to TestBackups.
func TestSlowBackups(t *testing.T) {
	t.Parallel()
	// "make test-engines-backups" builds this swarmd, which gives up on a hung backup sooner.
	shortStall := "LIMIT=1m30s PATH='" + filepath.Join(binaries(t), "shortstall/bin") + "':$PATH"
	runBackupScripts(t, map[string]string{
		"faults": "STORAGE=folder", "shipped": "STORAGE=folder", "cutoff": "STORAGE=folder", "pairing": "STORAGE=folder",
		"hung_command": "STORAGE=folder " + shortStall, "hung_storage": "STORAGE=sftp " + shortStall, "locks": "ROUNDS=3",
		"storage": "STORAGE=s3", "stall": "STORAGE=folder", "overrun": "STORAGE=folder", "namesake": "STORAGE=folder",
		"began_empty": "STORAGE=folder", "damaged_write": "STORAGE=rest", "slow_upload": "STORAGE=rest",
	})
}

// TestSoakBackups runs each disaster with its other type of storage, and repeats the rounds.
func TestSoakBackups(t *testing.T) {
	t.Parallel()
	runBackupScripts(t, map[string]string{
		"node_lost": "STORAGE=sftp", "all_lost": "STORAGE=s3", "consistency": "ROUNDS=20", "locks": "ROUNDS=13",
	})
}

// TestSoakWaitsForBackups checks that half an hour of routine operations sends no notification, and waits out the
// real limit for a hung backup.
func TestSoakWaitsForBackups(t *testing.T) {
	t.Parallel()
	runBackupScripts(t, map[string]string{
		"quiet": "STORAGE=folder", "hung_command": "STORAGE=folder LIMIT=15m0s", "hung_storage": "STORAGE=sftp LIMIT=15m0s",
	})
}
