package restic

import (
	"errors"
	"regexp"
	"slices"
	"strings"
	"time"
)

// retryPatience is the delay between two of restic's attempts at which it is stopped if the storage is full or
// refuses a read. It reaches that within a minute, and would go on for 15.
const retryPatience = 15 * time.Second

var (
	// ErrFull means that the storage has no room for a file.
	ErrFull = errors.New("the backup storage is full")
	// ErrAppendOnly means that the storage has refused to delete a snapshot or its data.
	ErrAppendOnly = errors.New("the storage refuses to delete files")
	// ErrLocksStay means that the storage is of no use, because the lock of one restic would keep out the next.
	ErrLocksStay = errors.New("the storage refuses to delete restic's lock files: allow deleting below locks/ in the repository")
	// errLockVanished means that restic was stopped because it had listed a lock that was released before it could read it.
	// It would wait for 5 seconds, or in older versions for most of a minute, while tasks may be paused.
	errLockVanished = errors.New("a lock of the repository was listed, but could not be read")
)

var (
	// failedRequest matches restic's report of a request to the storage: its verb, the type and name of the file,
	// the delay of the next attempt unless restic has given up, and the cause.
	failedRequest = regexp.MustCompile(`^(Load|Save|Remove)\(<(\w+)/(\w+)>[^)]*\) (?:failed|returned error, retrying after (\S+)): (.*)`)
	// Each type of storage has its own words for these causes.
	refusedCause = regexp.MustCompile(`(?i)\b403\b|forbidden|denied|not authorized|unauthorized|not permitted|object ?(is )?locked|bucket (lock|policy)`)
	fullCause    = regexp.MustCompile(`(?i)no space left|insufficient storage|(disk|bucket|storage) quota|quotaexceeded|storage cap|minimum free d`)
	missingCause = regexp.MustCompile(`(?i)\b404\b|not exist|no such file|not ?found`)
)

// refusal is an [ErrAppendOnly] that names the snapshots which were not deleted.
type refusal struct{ snapshots []string }

func (refusal) Error() string { return ErrAppendOnly.Error() }
func (refusal) Unwrap() error { return ErrAppendOnly }

// names reports whether a snapshot was not deleted. restic shortens IDs to various lengths.
func (r refusal) names(id string) bool {
	return slices.ContainsFunc(r.snapshots, func(name string) bool { return strings.HasPrefix(id, name) || strings.HasPrefix(name, id) })
}

// storageLog keeps what restic says about single files. Its exit status may be 0 even if it could delete none.
type storageLog struct {
	// tagging is set for a command that ends by itself once it has given up on deleting its snapshot.
	tagging bool
	refused *refusal
	// lock is a failure that concerns a lock file.
	lock error
	// undeleted is set if a file was not deleted for another reason than a refusal.
	undeleted bool
	// full is the cause for which a file was not stored, if that is a lack of room.
	full string
}

// add notes a line of restic's standard error, and reports whether it is pointless to let restic go on.
func (s *storageLog) add(line string) (stop bool) {
	parts := failedRequest.FindStringSubmatch(line)
	if parts == nil {
		return false
	}
	removing, fileType, name, final, cause := parts[1] == "Remove", parts[2], parts[3], parts[4] == "", parts[5]
	if parts[1] == "Save" {
		delay, _ := time.ParseDuration(parts[4]) // 0 if it is final
		if fullCause.MatchString(cause) && (final || delay >= retryPatience) {
			s.full = cause
			return !final
		}
		return false
	}
	switch refused, missing := refusedCause.MatchString(cause), missingCause.MatchString(cause); {
	case !removing && fileType == "lock" && missing:
		s.lock = errLockVanished
		return true
	case !removing || missing:
	case fileType == "lock" && refused:
		s.lock = ErrLocksStay
		return true
	case refused:
		if s.refused == nil {
			s.refused = &refusal{}
		}
		if fileType == "snapshot" && !slices.Contains(s.refused.snapshots, name) {
			s.refused.snapshots = append(s.refused.snapshots, name)
		}
		return !s.tagging || !final
	case final && fileType != "lock":
		s.undeleted = true
	}
	return false
}

func (s *storageLog) failed() bool {
	return s.lock != nil || s.refused != nil || s.undeleted || s.full != ""
}
