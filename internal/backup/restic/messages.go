package restic

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"skep/api/skep"
)

const (
	// exitFailed is restic's exit status for an ordinary error.
	exitFailed = 1
	// exitIncomplete is the status for a snapshot without some files.
	exitIncomplete = 3
	// exitUndeleted is the status, since 0.19, of a 'forget' that could not delete a snapshot.
	exitUndeleted = 3
	// exitCrashed is the Go runtime's status. In 0.19, 'forget' has a data race when several deletions fail at once.
	exitCrashed = 2
	maxLine     = 4096
	keptLines   = 4
	// maxOpenAttempts take about 15 seconds. Recent versions of restic would try for 15 minutes, for each volume.
	maxOpenAttempts = 5
)

var (
	// ErrWrongPassword means that the repository exists.
	ErrWrongPassword = errors.New("the repository has another password")
	// ErrInvalidSetting means that restic has not tried to open the repository.
	ErrInvalidSetting = errors.New("restic rejects a setting")
	// ErrVanished means that a snapshot lacks only files that were deleted while it was made.
	ErrVanished = errors.New("files were deleted while they were read")
	// ErrUnreadable means that a snapshot was stored without some files.
	ErrUnreadable    = errors.New("some files could not be read")
	errStoredAgain   = fmt.Errorf("%w from the previous snapshot, and were stored again", ErrUnreadable)
	errLocked        = errors.New("another restic has locked the repository")
	errCacheUnusable = errors.New("restic cannot open its cache")
)

// openRetry matches the start of the message about a failed attempt to open the repository.
var openRetry = regexp.MustCompile(`^Stat\(<config/\w*>\) returned error, retrying after \S+ `)

// notInIndex matches the messages of a backup about a file or a directory that the repository no longer has.
var notInIndex = regexp.MustCompile(`storing the file again|is not known; the repository could be damaged`)

// lineSplitter passes each line that is written to it, cut to maxLine bytes, to a function.
type lineSplitter struct{ partial []byte }

func (l *lineSplitter) split(p []byte, each func(line []byte)) {
	for piece := range bytes.Lines(p) {
		l.partial = append(l.partial, piece[:min(len(piece), maxLine-len(l.partial))]...)
		if piece[len(piece)-1] == '\n' {
			each(l.partial)
			l.partial = l.partial[:0]
		}
	}
}

// messageLog keeps the end of restic's standard error.
type messageLog struct {
	lineSplitter
	lines                   []string
	vanished, unreadable    int
	wrongPassword, diskFull bool
	cacheUnusable           bool
	// skippedAttribute is set if a file was stored without an extended attribute that could not be read. That fails
	// no backup, although restic reports it as an error since 0.19.
	skippedAttribute bool
	// lock describes the process that holds the lock of the repository, or is empty.
	lock string
	// unexplained is set if restic has given no cause for a file that it could not read.
	unexplained bool
	// storedAgain is set if the previous snapshot refers to data that a repair has removed from the index.
	storedAgain bool
	storage     storageLog
	reads       readLog
	// giveUp stops restic.
	giveUp       func()
	openAttempts int
}

func (m *messageLog) Write(p []byte) (int, error) {
	m.split(p, m.add)
	return len(p), nil
}

// message is a line of JSON. Of the cause of an error, restic 0.14 gives the number and later versions the text.
type message struct {
	Message, Item string
	Error         struct {
		Message string
		Err     syscall.Errno
	}
}

func (m *messageLog) add(line []byte) {
	text := strings.TrimSpace(strings.ReplaceAll(string(line), "\x1b[2K", ""))
	if strings.HasPrefix(text, "{") {
		var parsed message
		_ = json.Unmarshal([]byte(text), &parsed) // a field of another type stays empty
		truncated := !json.Valid([]byte(text))
		cause := parsed.Error.Message
		if parsed.Error.Err != 0 {
			cause = parsed.Item + ": " + parsed.Error.Err.Error()
		}
		switch text = cmp.Or(strings.TrimSpace(parsed.Message), cause, parsed.Item); {
		case truncated: // at maxLine, as for a file with a long path
			m.unreadable++
		case parsed.Item == "":
		case strings.HasPrefix(cause, "can not obtain extended attribute "):
			m.skippedAttribute = true
			return
		case strings.HasSuffix(cause, syscall.ENOENT.Error()):
			m.vanished++
			return
		default:
			m.unreadable++
			m.unexplained = m.unexplained || cause == ""
		}
	}
	if m.storage.add(text) {
		m.giveUp()
	}
	if m.reads.add(text) {
		m.giveUp()
	}
	if retry := openRetry.FindString(text); retry != "" {
		text = "unable to open the repository: " + text[len(retry):]
		if m.openAttempts++; m.openAttempts == maxOpenAttempts {
			m.giveUp()
		}
	}
	if _, holder, locked := strings.Cut(text, "repository is already locked"); locked {
		holder, _, _ = strings.Cut(holder, "\n")
		m.lock = "it is held" + strings.ToValidUTF8(holder, "?")
	}
	m.wrongPassword = m.wrongPassword || strings.Contains(text, "wrong password")
	m.cacheUnusable = m.cacheUnusable || strings.HasPrefix(text, "unable to open cache: ")
	m.diskFull = m.diskFull || strings.Contains(text, syscall.ENOSPC.Error())
	m.storedAgain = m.storedAgain || notInIndex.MatchString(text)
	if repairAdvice.MatchString(text) { // following it would truncate files in whole snapshots
		return
	}
	stackTrace := strings.HasPrefix(string(line), "\t") || !strings.Contains(text, " ")
	if !stackTrace && m.openAttempts < maxOpenAttempts && !slices.Contains(m.lines, text) {
		m.lines = append(m.lines[max(0, len(m.lines)-keptLines+1):], text)
	}
}

// failure returns the error of a call that has failed, or nil if it has only skipped extended attributes.
// interrupted is the error of the call's context.
func (m *messageLog) failure(r *skep.BackupRepository, status int, interrupted error) error {
	m.add(m.partial)
	text, unread := printable(r, strings.Join(m.lines, "; ")), m.readFailure(r)
	switch {
	case errors.Is(interrupted, context.DeadlineExceeded):
		return fmt.Errorf("restic did not finish in time: %.600s", cmp.Or(text, "the repository did not answer"))
	case interrupted != nil:
		return interrupted
	case m.wrongPassword:
		return ErrWrongPassword
	case strings.Contains(text, "invalid value for RESTIC_"):
		return fmt.Errorf("%w: %.300s; correct it in the env file or the recovery file", ErrInvalidSetting, text)
	case m.storage.lock != nil:
		return m.storage.lock
	case m.storage.full != "":
		return fmt.Errorf("%w: give it more room, or remove old backups with 'swarmctl backup prune'; restic: %.300s", ErrFull, printable(r, m.storage.full))
	case m.storage.refused != nil:
		return *m.storage.refused
	case m.lock != "":
		return fmt.Errorf("%w: %.300s; if that process has exited, its lock expires after 30 minutes, or you can run 'restic unlock --remove-all'",
			errLocked, m.lock)
	case status == exitIncomplete && m.storedAgain:
		return errStoredAgain
	case status == exitIncomplete && m.vanished > 0 && m.unreadable == 0:
		return ErrVanished
	case status == exitIncomplete && unread != nil:
		return fmt.Errorf("%w: %w", ErrUnreadable, unread)
	case status == exitIncomplete && m.skippedAttribute && m.unreadable == 0:
		return nil
	case status == exitIncomplete && m.unexplained: // versions 0.15 to 0.17.0
		return fmt.Errorf("%w, and this restic does not say whether they were only deleted: %s; restic: %.400s",
			ErrUnreadable, installAdvice, text)
	case status == exitIncomplete:
		return fmt.Errorf("%w: %.600s", ErrUnreadable, text)
	case m.diskFull:
		return fmt.Errorf("a disk is full: restic: %.600s", text)
	case unread != nil:
		return unread
	}
	return fmt.Errorf("restic: %.600s", cmp.Or(text, fmt.Sprintf("exit status %d", status)))
}

// readFailure returns the damage or the fault of the storage that restic has met, or nil.
func (m *messageLog) readFailure(r *skep.BackupRepository) error {
	if damage := m.reads.damage(); damage != "" {
		return fmt.Errorf("%w: %.200s", ErrDamaged, printable(r, damage))
	}
	if cause := m.reads.fault(); cause != "" {
		return fmt.Errorf("%w: %.300s; check its credentials, download limits and connection", errReadFailed, printable(r, cause))
	}
	return nil
}

// printable returns a message of restic as one line without credentials.
func printable(r *skep.BackupRepository, text string) string {
	text = strings.ReplaceAll(text, "Fatal: ", "")
	return strings.ToValidUTF8(scrub(r, strings.Join(strings.Fields(text), " ")), "?")
}
