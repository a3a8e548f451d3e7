// Package backupchoice chooses the backup to which a rollback with data returns a stack.
//
// It is the last complete backup that was made while the stack had the specs of the revision. A backup from between a
// failed undo or rollback and the stack's next success does not count, because a later version may have migrated its
// data. A backup is complete if one run has a good snapshot of all that the rollback restores.
//
// [Choose] is pure. The command and the advice that names it both use it, so they agree.
package backupchoice
