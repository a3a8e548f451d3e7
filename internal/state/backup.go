package state

import (
	"encoding/csv"
	"encoding/json"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/sys/timespan"
)

// The values of BackupLabel.
const (
	BackupPause = "pause"
	BackupLive  = "live"
	BackupOff   = "off"
)

// MaxBackupPause limits the value of BackupPauseLabel.
const MaxBackupPause = time.Hour

// BackupCommand returns the command in BackupCommandLabel, or nil. As in a Dockerfile, a JSON array runs as it
// is, and any other text through the shell.
func BackupCommand(labels map[string]string) []string {
	command, _ := parseCommand(labels, BackupCommandLabel)
	return command
}

// LoadCommand is like [BackupCommand] for BackupLoadLabel.
func LoadCommand(labels map[string]string) []string {
	command, _ := parseCommand(labels, BackupLoadLabel)
	return command
}

func parseCommand(labels map[string]string, key string) (command []string, _ error) {
	text, given := labels[key]
	switch text = strings.TrimSpace(text); {
	case !given:
		return nil, nil
	case text != "" && !strings.HasPrefix(text, `["`):
		return []string{"/bin/sh", "-c", text}, nil
	case json.Unmarshal([]byte(text), &command) != nil:
		return nil, fmt.Errorf(`label %s is %.80q: must be a shell command, or an array such as ["pg_dumpall"]`, key, text)
	}
	return command, nil
}

// commandFailure matches the start of each error in which a node goes on to quote a backup command or its messages.
var commandFailure = regexp.MustCompile(
	`(?s)((?:start|run) the backup command|the backup command (?:exited with status -?\d+|has printed nothing for \w+)): .*`)

// WithoutCommandMessages cuts an error of a backup where it begins to quote a command, which may print any secret.
func WithoutCommandMessages(failure string) string {
	return commandFailure.ReplaceAllString(failure, "$1 (an admin sees why in 'swarmctl backup ls')")
}

// BackupPaths returns the paths in BackupPathsLabel, and whether the label is set.
func BackupPaths(labels map[string]string) (paths []string, given bool) {
	_, given = labels[BackupPathsLabel]
	paths, _ = parseBackupPaths(labels)
	return paths, given
}

// partialMark ends a list that decides on no other path. Release 0.4.0 reads it as the same paths.
const partialMark = "/."

// BackupPathsChosen reports whether BackupPathsLabel also decides on the paths that it leaves out.
func BackupPathsChosen(labels map[string]string) bool {
	text, given := labels[BackupPathsLabel]
	return given && !strings.HasSuffix(strings.TrimSuffix(text, `"`), partialMark)
}

// FormatSomeBackupPaths is like [FormatBackupPaths], for a list that decides on no other path. It needs at least one.
func FormatSomeBackupPaths(paths []string) string {
	marked := slices.Clone(paths)
	marked[len(marked)-1] += partialMark
	return FormatBackupPaths(marked)
}

func parseBackupPaths(labels map[string]string) ([]string, error) {
	text := labels[BackupPathsLabel]
	paths, valid := parseMountNames(text)
	if !valid || slices.ContainsFunc(paths, func(p string) bool { return !path.IsAbs(p) }) {
		return nil, fmt.Errorf("label %s is %.80q: must be absolute paths, separated by commas", BackupPathsLabel, text)
	}
	return paths, nil
}

// BackupExclusions returns the volumes and paths in BackupExcludeLabel.
func BackupExclusions(labels map[string]string) []string {
	names, _ := parseMountNames(labels[BackupExcludeLabel])
	return names
}

// parseMountNames reads one line of comma-separated values, and cleans the absolute paths among them.
func parseMountNames(text string) (names []string, valid bool) {
	if text == "" {
		return nil, true
	}
	r := csv.NewReader(strings.NewReader(text))
	r.TrimLeadingSpace = true
	lines, err := r.ReadAll()
	if err != nil || len(lines) != 1 || slices.Contains(lines[0], "") {
		return nil, false
	}
	for i, name := range lines[0] {
		if path.IsAbs(name) {
			lines[0][i] = path.Clean(name)
		}
	}
	return lines[0], true
}

// FormatBackupPaths returns the value of BackupPathsLabel or BackupExcludeLabel.
func FormatBackupPaths(paths []string) string {
	var text strings.Builder
	_ = csv.NewWriter(&text).WriteAll([][]string{paths}) // a Builder does not fail
	return strings.TrimSuffix(text.String(), "\n")
}

func checkBackupLabels(labels map[string]string) error {
	if text, given := labels[BackupLabel]; given && !slices.Contains([]string{BackupPause, BackupLive, BackupOff}, text) {
		return fmt.Errorf("label %s is %.80q: must be %s, %s or %s", BackupLabel, text, BackupPause, BackupLive, BackupOff)
	}
	text, given := labels[BackupPauseLabel]
	if d, err := timespan.Parse(text); given && (err != nil || d <= 0 || d > MaxBackupPause) {
		return fmt.Errorf("label %s is %.80q: must be a positive duration of at most an hour, such as 90s", BackupPauseLabel, text)
	}
	if _, valid := parseMountNames(labels[BackupExcludeLabel]); !valid {
		return fmt.Errorf("label %s is %.80q: must be volumes or paths, separated by commas", BackupExcludeLabel, labels[BackupExcludeLabel])
	}
	for _, key := range []string{BackupCommandLabel, BackupLoadLabel} {
		if _, err := parseCommand(labels, key); err != nil {
			return err
		}
	}
	_, err := parseBackupPaths(labels)
	return err
}

// BackupKeysOf returns the keys that r stores, and false if r is nil or stores none.
func BackupKeysOf(r *api.Resource) (*skep.BackupKeys, bool) {
	return payloadOf[*skep.BackupKeys](r, BackupKeysKind)
}

// BackupKeysResource returns the resource that stores keys. Its ID is its kind.
func BackupKeysResource(keys *skep.BackupKeys) (*api.Resource, error) {
	return resourceWith(BackupKeysKind, BackupKeysKind, BackupKeysKind, keys)
}

// BackupPlanOf returns the plan that r stores, and false if r is nil or stores none.
func BackupPlanOf(r *api.Resource) (*skep.BackupPlan, bool) {
	return payloadOf[*skep.BackupPlan](r, BackupPlanKind)
}

// BackupPlanResource returns the resource that stores a plan. Its ID is its kind.
func BackupPlanResource(plan *skep.BackupPlan) (*api.Resource, error) {
	return resourceWith(BackupPlanKind, BackupPlanKind, BackupPlanKind, plan)
}

// DataBackupID returns the ID of the resource that stores the status of the data with this identity.
func DataBackupID(id string) string { return DataBackupKind + "." + id }

// DataBackupOf returns the status that r stores, and false if r is nil or stores none.
func DataBackupOf(r *api.Resource) (*skep.DataBackup, bool) {
	return payloadOf[*skep.DataBackup](r, DataBackupKind)
}

// DataBackupResource returns the resource that stores b.
func DataBackupResource(b *skep.DataBackup) (*api.Resource, error) {
	id := DataBackupID(b.GetId())
	return resourceWith(DataBackupKind, id, id, b)
}

// VolumeRestoreID returns the ID of the resource that stores a restore.
func VolumeRestoreID(id string) string { return VolumeRestoreKind + "." + id }

// VolumeRestoreOf returns the restore that r stores, and false if r is nil or stores none.
func VolumeRestoreOf(r *api.Resource) (*skep.VolumeRestore, bool) {
	return payloadOf[*skep.VolumeRestore](r, VolumeRestoreKind)
}

// VolumeRestoreResource returns the resource that stores a restore.
func VolumeRestoreResource(restore *skep.VolumeRestore) (*api.Resource, error) {
	id := VolumeRestoreID(restore.GetId())
	return resourceWith(VolumeRestoreKind, id, id, restore)
}

// RestoreCanBeUndone reports whether a restore, which may be nil, has replaced data and still keeps the replaced copy.
func RestoreCanBeUndone(r *skep.VolumeRestore) bool {
	return r.GetRestored() && (r.Staged || len(r.Replaced) > 0)
}

// ReplacedSuffix ends the name of each copy that a restore has replaced. It follows "VOLUME-" or "PATH.".
func ReplacedSuffix(restoreID string) string { return fmt.Sprintf("replaced-%.8s", restoreID) }

var (
	replacedName   = regexp.MustCompile(`^(/.+\.|[^/]+-)replaced-[0-9a-z]{8}$`)
	replacedFolder = regexp.MustCompile(`\.replaced-[0-9a-z]{8}(/|$)`)
)

// IsReplacedCopy reports whether a volume or an absolute path has the name of a replaced copy.
func IsReplacedCopy(name string) bool { return replacedName.MatchString(name) }

// LivePath returns the path that a file in a replaced copy had before the restore. Other paths are unchanged.
func LivePath(file string) string { return replacedFolder.ReplaceAllString(file, "$1") }
