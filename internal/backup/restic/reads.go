package restic

import (
	"cmp"
	"errors"
	"regexp"
	"slices"
	"strings"
	"time"
)

var (
	// ErrDamaged means that a file of the repository is missing, or was read and is wrong.
	ErrDamaged = errors.New("the repository is damaged")
	// errReadFailed says nothing about the files in the repository.
	errReadFailed = errors.New("the backup storage has failed a read")
)

var (
	// failedRead matches the request, the delay of the next attempt unless restic has given up, and the cause.
	failedRead = regexp.MustCompile(`^((?:Load|List)\([^)]*\)) (?:failed|returned error, retrying after (\S+)): (.*)`)
	// recoveredRead matches a request that has succeeded after all.
	recoveredRead = regexp.MustCompile(`^(\S+\([^)]*\)) operation successful`)
	// shortCause matches the answers to a read past the end of a file.
	shortCause = regexp.MustCompile(`(?i)too short|\b416\b|invalid ?range|not satisfiable|out of bounds`)
	// missingAccount matches the causes in which something other than the file is missing.
	missingAccount = regexp.MustCompile(`(?i)access key|(bucket|container|account|host) (does )?not`)

	wrongContent = regexp.MustCompile(`(?i)ciphertext verification failed|(invalid|wrong) data returned|unexpected (pack id|file size)|` +
		`pack (id|size|header size) does not match|not contained in index|has different data in indexes|invalid data in \w+ file, too short`)
	missingContent = regexp.MustCompile(`^pack \w+: does not exist|not found in (the )?(index|repository)$|packs from index missing`)
	// repairAdvice matches restic's verdict on a check, which is the same for a failed download as for damage.
	repairAdvice = regexp.MustCompile(`repository contains|must be repaired|^restic (repair|rebuild-index)|^Damaged (pack|snapshot) files`)
	// omittedSnapshot matches the warnings after which restic prints an incomplete list, and exits with 0.
	omittedSnapshot = regexp.MustCompile(`^Ignoring "|^could not load snapshot`)
	// unloadedSnapshot matches the start of the ID of a snapshot that restic could not load.
	unloadedSnapshot = regexp.MustCompile(`failed to load snapshot ([0-9a-f]{8}): `)
)

// readFault is a read that the storage has not served, although it may have the file.
type readFault struct{ request, cause string }

// readLog tells damage from faults of the storage. Only a message about a particular file counts as damage.
type readLog struct {
	faults []readFault
	// wrong and missing are the first messages about such a file.
	wrong, missing string
	// omitted is set if restic has left out a snapshot that it could not load.
	omitted bool
	// unloaded is the start of the ID of the last snapshot that restic could not load.
	unloaded string
	// strict is that of the call.
	strict bool
}

// add notes a line of restic's standard error, and reports whether it is pointless to let restic go on.
func (l *readLog) add(line string) (stop bool) {
	if parts := failedRead.FindStringSubmatch(line); parts != nil {
		delay, _ := time.ParseDuration(parts[2]) // 0 if it is final
		return l.addFailure(readFault{request: parts[1], cause: parts[3]}, delay)
	}
	if parts := recoveredRead.FindStringSubmatch(line); parts != nil {
		l.faults = slices.DeleteFunc(l.faults, func(f readFault) bool { return f.request == parts[1] })
		return false
	}
	if strings.HasPrefix(line, "check successful on second attempt") || strings.Contains(line, "<lock/") { // no backup is affected
		return false
	}
	l.omitted = l.omitted || omittedSnapshot.MatchString(line)
	if parts := unloadedSnapshot.FindStringSubmatch(line); parts != nil {
		l.unloaded = parts[1]
	}
	detail, _, _ := strings.Cut(line, ": [") // a list of hashes follows
	if wrongContent.MatchString(line) {
		l.wrong = cmp.Or(l.wrong, detail)
	}
	if missingContent.MatchString(line) {
		l.missing = cmp.Or(l.missing, detail)
	}
	return false
}

func (l *readLog) addFailure(f readFault, retryAfter time.Duration) (stop bool) {
	const maxFaults = 100
	if f.fileIsGone() {
		// Another restic may have just removed a lock, a snapshot or an index.
		if retryAfter == 0 && strings.HasPrefix(f.request, "Load(<data/") {
			l.missing = cmp.Or(l.missing, f.request+": "+f.cause)
		}
		return false
	}
	if len(l.faults) < maxFaults {
		l.faults = append(l.faults, f)
	}
	if l.strict {
		return true
	}
	return refusedCause.MatchString(f.cause) && retryAfter >= retryPatience
}

// fileIsGone reports whether the storage has answered that it lacks the file, or the end of it.
func (f readFault) fileIsGone() bool {
	if strings.HasPrefix(f.request, "List") || missingAccount.MatchString(f.cause) {
		return false
	}
	return missingCause.MatchString(f.cause) || shortCause.MatchString(f.cause)
}

// damage describes the first damaged file, or is "". After a fault, restic also calls missing what it could not list.
func (l *readLog) damage() string {
	if len(l.faults) > 0 {
		return l.wrong
	}
	return cmp.Or(l.wrong, l.missing)
}

// fault describes the latest read that has not succeeded, or is "".
func (l *readLog) fault() string {
	if len(l.faults) == 0 {
		return ""
	}
	last := l.faults[len(l.faults)-1]
	return strings.TrimSuffix(last.cause, ".") + ", in " + last.request
}

// incomplete reports whether a fault has kept a snapshot out of a list, or has affected a strict call. A restore would
// choose an older snapshot from such a list.
func (l *readLog) incomplete() bool { return (l.omitted || l.strict) && len(l.faults) > 0 }

// markUnloadable wraps the failure of a call in an [unloadableError] if the storage is not to blame for it.
func (l *readLog) markUnloadable(failure error) error {
	if failure == nil || l.unloaded == "" || len(l.faults) > 0 {
		return failure
	}
	return unloadableError{prefix: l.unloaded, cause: failure}
}
