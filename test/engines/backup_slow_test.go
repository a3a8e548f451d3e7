//go:build slow

package engines

import "testing"

// TestSlowBackups adds faults to TestBackups.
func TestSlowBackups(t *testing.T) {
	t.Parallel()
	runBackupScripts(t, map[string]string{
		"faults": "STORAGE=folder", "shipped": "STORAGE=folder", "cutoff": "STORAGE=folder", "pairing": "STORAGE=folder",
		"storage": "STORAGE=s3", "stall": "STORAGE=folder", "overrun": "STORAGE=folder", "namesake": "STORAGE=folder",
		"began_empty": "STORAGE=folder", "damaged_write": "STORAGE=rest", "slow_upload": "STORAGE=rest", "locks": "ROUNDS=3",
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
// limit for a hung backup.
func TestSoakWaitsForBackups(t *testing.T) {
	t.Parallel()
	runBackupScripts(t, map[string]string{
		"quiet": "STORAGE=folder", "hung_command": "STORAGE=folder", "hung_storage": "STORAGE=sftp",
	})
}
