package restic

import "strings"

// The error of a run or a check quotes the errors of several calls and nodes as one text. This file finds two errors of
// this package in such a text: in today's words, or in those of the releases up to 0.13.0, which must not change.
const (
	uncodedLocked  = "another restic has locked the repository"
	uncodedDamaged = "the repository is damaged"
)

// MentionsLock reports whether the text of a failure says that the repository was locked.
func MentionsLock(failure string) bool {
	return strings.Contains(failure, errLocked.Error()) || strings.Contains(failure, uncodedLocked)
}

// DamageIn returns the [ErrDamaged] that the text of a failure has, with its detail, or "".
func DamageIn(failure string) string {
	for _, words := range []string{ErrDamaged.Error(), uncodedDamaged} {
		if at := strings.Index(failure, words+": "); at >= 0 {
			return failure[at:]
		}
	}
	return ""
}
