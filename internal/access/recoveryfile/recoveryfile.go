package recoveryfile

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"skep/api/skep"
	"skep/internal/sys/escape"
)

// The names with a meaning of their own.
const (
	LocationName = "RESTIC_REPOSITORY"
	PasswordName = "RESTIC_PASSWORD"
	stateKeyName = "SKEP_STATE_KEY"
	sshKeyName   = "SKEP_SSH_KEY"
	sshHostsName = "SKEP_SSH_HOSTS"
)

const title = "Skep recovery file"

const header = "# " + title + `. It opens all backups, so keep it secret, and keep it off the swarm's machines.
# To get the swarm back:   swarmd restore THIS_FILE
# To use restic by hand:   set -a; . ./THIS_FILE; restic snapshots
`

// File is the contents of a recovery file.
type File struct {
	Repository *skep.BackupRepository
	// StateKey is the secret age key for the snapshots of the swarm's state.
	StateKey string
}

// Format returns the text of f.
func (f File) Format() string {
	values := map[string]string{
		LocationName: f.Repository.Location, PasswordName: f.Repository.Password, stateKeyName: f.StateKey,
		sshKeyName:   base64.StdEncoding.EncodeToString([]byte(f.Repository.SshKey)),
		sshHostsName: base64.StdEncoding.EncodeToString([]byte(f.Repository.SshHosts)),
	}
	maps.Copy(values, f.Repository.Env)
	var text strings.Builder
	text.WriteString(header)
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if value := values[name]; value != "" {
			fmt.Fprintf(&text, "%s=%s\n", name, escape.SingleQuoted(value))
		}
	}
	return text.String()
}

// Resembles reports whether r, which it does not advance, seems to begin with a recovery file, even a damaged one.
func Resembles(r *bufio.Reader) bool {
	start, _ := r.Peek(r.Size())
	text := strings.ReplaceAll(string(start), "\x00", "") // as in UTF-16
	return strings.Contains(text, title) || strings.Contains(text, LocationName) || strings.Contains(text, stateKeyName)
}

var (
	stateKeyValue = regexp.MustCompile(`AGE-SECRET-KEY-1[0-9A-Z]{20}`)
	// passwordLine does not match an empty value, or one that a shell or a template fills in.
	passwordLine = regexp.MustCompile(PasswordName + `[ \t]*=[ \t]*['"]?[^\s'"$<{.]`)
)

// HasKeys reports whether text gives away a key of a recovery file, even if it was edited so that [Parse] rejects it.
// A script that names the variables does not, and neither does a copy whose values are encrypted.
func HasKeys(text []byte) bool {
	if bytes.Contains(text, []byte(stateKeyName)) && stateKeyValue.Match(text) {
		return true
	}
	return bytes.Contains(text, []byte(title)) && passwordLine.Match(text)
}

// Parse reads the text of a recovery file.
func Parse(text string) (File, error) {
	values, err := ParseVariables(text)
	if err != nil {
		return File{}, err
	}
	take := func(name string) string {
		defer delete(values, name)
		return values[name]
	}
	f := File{StateKey: take(stateKeyName)}
	f.Repository = &skep.BackupRepository{Location: take(LocationName), Password: take(PasswordName), Env: values}
	if f.StateKey == "" || f.Repository.Location == "" || f.Repository.Password == "" {
		return File{}, fmt.Errorf("it is not a complete recovery file: it must set %s, %s and %s", LocationName, PasswordName, stateKeyName)
	}
	key, keyErr := base64.StdEncoding.DecodeString(take(sshKeyName))
	hosts, hostsErr := base64.StdEncoding.DecodeString(take(sshHostsName))
	if keyErr != nil || hostsErr != nil {
		return File{}, fmt.Errorf("%s or %s is damaged: each must be one line of base64", sshKeyName, sshHostsName)
	}
	f.Repository.SshKey, f.Repository.SshHosts = string(key), string(hosts)
	return f, nil
}

var (
	assignment = regexp.MustCompile(`^(?:export\s+)?([A-Za-z_]\w*)\s*=\s*(.*)$`)
	// The spellings of a value that a shell and a dotenv reader understand alike, each before an optional comment.
	singleQuoted = regexp.MustCompile(`^'((?:[^']|'\\'')*)'(?:\s+#.*)?$`)
	doubleQuoted = regexp.MustCompile("^\"([^\"$`\\\\]*)\"" + `(?:\s+#.*)?$`)
	unquoted     = regexp.MustCompile("^([^\\s'\"$`\\\\‘’“”]*)" + `(?:\s+#.*)?$`)
)

// ParseVariables reads lines of NAME=value. It expands nothing, and rejects a value that a shell would expand.
func ParseVariables(text string) (map[string]string, error) {
	if !utf8.ValidString(text) || strings.ContainsRune(text, 0) {
		return nil, errors.New("it is not a text file: save it as UTF-8")
	}
	values := map[string]string{}
	place := "its first setting" // the text may have lost its empty lines, so a line number would mislead
	for line := range strings.SplitSeq(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text), "\n") {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		parts := assignment.FindStringSubmatch(line)
		if parts == nil {
			return nil, fmt.Errorf("%s is not NAME=value on one line", place)
		}
		name := parts[1]
		value, plain := unquote(parts[2])
		if !plain {
			return nil, fmt.Errorf("write the value of %s on one line, between straight single quotes", name)
		}
		if earlier, repeated := values[name]; repeated && earlier != value {
			return nil, fmt.Errorf("%s has two different values: remove one of the lines", name)
		}
		values[name], place = value, "the setting after "+name
	}
	return values, nil
}

func unquote(text string) (value string, plain bool) {
	for _, spelling := range []*regexp.Regexp{singleQuoted, doubleQuoted, unquoted} {
		if parts := spelling.FindStringSubmatch(text); parts != nil {
			return strings.ReplaceAll(parts[1], `'\''`, `'`), true
		}
	}
	return "", false
}
