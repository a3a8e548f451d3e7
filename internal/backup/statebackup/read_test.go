package statebackup

import (
	"bytes"
	"errors"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"skep/api"
	"skep/ca"
	"skep/internal/backup/backupkey"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// format1 returns a backup of a throwaway swarm with two autolocked managers. It pins the format:
// never regenerate it.
func format1() (file []byte, key string) {
	return must(os.ReadFile("testdata/format1.backup")), string(must(os.ReadFile("testdata/format1.key")))
}

func read(t *testing.T, file []byte, key string) (*Backup, error) {
	return Read(t.Context(), bytes.NewReader(file), key, time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC))
}

func TestReadFormat1(t *testing.T) {
	file, key := format1()
	b, err := read(t, file, "\ufeff"+strings.ReplaceAll(key, "\n", " \r\n"))
	if err != nil {
		t.Fatal(err)
	}
	if b.Created.Format(time.DateOnly) != "2026-12-25" || b.Addr != "127.0.0.1:14242" || len(b.RaftIDs) != 2 {
		t.Errorf("got time %v, address %s and raft IDs %x", b.Created, b.Addr, b.RaftIDs)
	}
	if must(ca.UnlockKeyIn(b.Cluster)).IsZero() {
		t.Error("the unlock key is missing")
	}
	var got []string
	for n := range b.State.Nodes.All() {
		got = append(got, n.GetDescription().GetHostname()+" "+n.GetRole().String())
	}
	for s := range b.State.Secrets.All() {
		got = append(got, string(s.GetSpec().GetData()))
	}
	for s := range b.State.Services.All() {
		got = append(got, s.GetSpec().GetAnnotations().GetName())
	}
	slices.Sort(got)
	if want := []string{"correct horse", "one MANAGER", "two WORKER", "web"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if b.Certificate.Role != api.NodeRole_MANAGER || b.Node.GetDescription().GetHostname() != "one" {
		t.Errorf("got a %s certificate for %v", b.Certificate.Role, b.Node.GetDescription())
	}
}

func TestDamageIsDetected(t *testing.T) {
	file, key := format1()
	const headerSize = 168
	for at := 0; at < len(file); at += 1 + at/64 {
		flipped := bytes.Clone(file)
		flipped[at] ^= 1
		for name, data := range map[string][]byte{"bit flip": flipped, "truncation": file[:at]} {
			if _, err := read(t, data, key); err == nil || at >= headerSize && !errors.Is(err, errDamaged) {
				t.Errorf("%s at offset %d: got %v", name, at, err)
			}
		}
	}
	if _, err := read(t, append(file, 0), key); !errors.Is(err, errDamaged) {
		t.Errorf("trailing data: got %v", err)
	}
}

func TestUnsupportedContent(t *testing.T) {
	file, text := format1()
	key := must(backupkey.Parse(text))
	plain := string(must(io.ReadAll(must(age.Decrypt(bytes.NewReader(file), key)))))
	for _, c := range []struct{ old, replacement, want string }{
		{"skep-backup 1", "skep-backup 99", "the backup has format 99"},
		{"skepstor\x01", "skepstor\x7f", "format 127 is newer"},
		{"skep-backup 1", "another age file", "not a backup"},
		{`{"created"`, `["created"`, "damaged"},
	} {
		var changed bytes.Buffer
		w := must(age.Encrypt(&changed, key.Recipient()))
		io.WriteString(w, strings.Replace(plain, c.old, c.replacement, 1))
		w.Close()
		if _, err := read(t, changed.Bytes(), text); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q: got %v, want %q", c.replacement, err, c.want)
		}
	}
}
