package coverage

import (
	"strings"

	"skep/api/skep"
)

// RepairAdvice says what to do about [Damage].
const RepairAdvice = `follow "Repair a damaged repository" in docs/reference/backups.md`

// Damage returns the damage that restic has found and that is not known to be gone, or "". plan may be nil.
func Damage(plan *skep.BackupPlan) string {
	if strings.Contains(plan.GetCheckError(), "repository contains errors") { // the only record of a leader up to 0.5.0
		return "a check has found errors in the repository"
	}
	return plan.GetDamage()
}

// suspect reports whether damage was found after the latest good backup of some data.
func suspect(plan *skep.BackupPlan, b *skep.DataBackup) bool {
	return b.SavedAt != nil && b.SavedAt.AsTime().Before(plan.DamageFoundAt.AsTime())
}
