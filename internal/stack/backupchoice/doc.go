// Package backupchoice chooses the backup to which a rollback with data returns a stack.
//
// It is the last complete backup that was made while the stack had the specs of the revision. A backup from between a
// failed undo or rollback and the stack's next success does not count, because a later version may have migrated its
// data. A backup is complete if one run has a good snapshot of all that the rollback restores.
//
// The default changes nothing if that backup was discarded by a return to an earlier one. Neither does it if the user has
// named no revision, and the stack has just been rolled back with its data or has gone forward again. It never takes
// another backup instead: a script that has taken back one deploy must not start to take back weeks.
//
// [Choose] is pure. The command and the advice that names it both use it, so they agree.
package backupchoice
