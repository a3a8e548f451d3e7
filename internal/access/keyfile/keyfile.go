package keyfile

import (
	"bytes"
	"crypto/tls"
	"path/filepath"
	"regexp"

	"skep/internal/access/recoveryfile"
	"skep/internal/access/remote"
	"skep/internal/access/users"
	"skep/internal/sys/cleantext"
	"skep/internal/sys/userfile"
)

// MaxSize is far more than a key file needs. A search can skip larger files.
const MaxSize = 64 << 10

// Kind says what a key file is. It follows "PATH is" in a message.
type Kind string

// The kinds of key files.
const (
	None      Kind = ""
	Recovery  Kind = "a recovery file, which opens all backups and secrets"
	BackupKey Kind = "a backup key, which opens the backups of the swarm's state"
	UserKey   Kind = "the key of a user of a swarm"
)

// Recognize returns the kind of the file at path, whose content is data.
func Recognize(path string, data []byte) Kind {
	data = withoutZeros(data)
	switch {
	case recoveryfile.HasKeys(data):
		return Recovery
	case isBackupKey(data):
		return BackupKey
	case isUserKey(path, data):
		return UserKey
	}
	return None
}

// withoutZeros makes the ASCII in UTF-16 searchable.
func withoutZeros(data []byte) []byte {
	if bytes.IndexByte(data, 0) < 0 {
		return data
	}
	return bytes.ReplaceAll(data, []byte{0}, nil)
}

// normalize returns the trimmed lines of an ASCII text, in whichever encoding it was saved.
func normalize(data []byte) []byte {
	text := bytes.ToValidUTF8(withoutZeros(data), nil) // drops the byte order mark of UTF-16
	return []byte(cleantext.Normalize(string(text)))
}

// backupKey matches the output of "swarmctl cluster backup". The files of age-keygen begin with another line.
var backupKey = regexp.MustCompile(`\A# public key: age1\w+\nAGE-SECRET-KEY-1\w+`)

func isBackupKey(data []byte) bool {
	if !bytes.Contains(data, []byte("AGE-SECRET-KEY-1")) {
		return false
	}
	return backupKey.Match(normalize(data))
}

// isUserKey relies on the user's certificate, in the same file or folder, because the key looks like any other.
func isUserKey(path string, data []byte) bool {
	if !bytes.Contains(data, []byte("PRIVATE KEY-----")) {
		return false
	}
	key := normalize(data)
	beside, _ := userfile.Read(filepath.Join(filepath.Dir(path), remote.CertFile), MaxSize) // most keys have none
	return certifiesUser(key, key) || certifiesUser(normalize(beside), key)
}

func certifiesUser(certificate, key []byte) bool {
	pair, err := tls.X509KeyPair(certificate, key)
	if err != nil {
		return false
	}
	return pair.Leaf.Issuer.CommonName == users.AuthorityName
}
