package coverage

import "skep/api/skep"

// WithdrawalUnwritten reports whether the swarm owes its repository the record of a withdrawal of access. A swarm
// whose backups are suspended owes none until it resumes them.
func WithdrawalUnwritten(plan *skep.BackupPlan) bool {
	return plan.GetWithdrawals().GetUnwrittenSince() != nil && !plan.GetSchedule().GetSuspended()
}
