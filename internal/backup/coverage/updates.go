package coverage

import "skep/api/skep"

// UpdateBackup returns the record of the run that was made for a deploy, or nil. plan may be nil.
func UpdateBackup(plan *skep.BackupPlan, deployID string) *skep.UpdateBackup {
	for _, update := range plan.GetUpdates() {
		if update.DeployId == deployID {
			return update
		}
	}
	return nil
}

// UpdateBackupOfRun returns the record of a run if that was made for a deploy, and otherwise nil.
func UpdateBackupOfRun(plan *skep.BackupPlan, number uint64) *skep.UpdateBackup {
	for _, update := range plan.GetUpdates() {
		if update.Run == number {
			return update
		}
	}
	return nil
}
