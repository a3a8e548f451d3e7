package compose

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestLooksPrivate(t *testing.T) {
	t.Parallel()
	body := strings.Repeat("QUJD", 16)
	for _, c := range []struct {
		name, content string
		want          bool
	}{
		{".env", "A=1", true},
		{".env.production", "A=1", true},
		{".envrc.md", "A=1", false},
		{"id_ed25519", "-----BEGIN OPENSSH PRIVATE KEY-----\r\n" + body, true},
		{"encrypted.pem", "-----BEGIN RSA PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED\n", true},
		{"account.json", `{"private_key": "-----BEGIN PRIVATE KEY-----\n` + body + `"}`, true},
		{"public.pem", "-----BEGIN PUBLIC KEY-----\n" + body, false},
		{"bundle.js", `pem="-----BEGIN PRIVATE KEY-----\n"+encode(key)+"-----END PRIVATE KEY-----"`, false},
	} {
		dir := t.TempDir()
		write(t, dir, c.name, c.content)
		if got := looksPrivate(filepath.Join(dir, c.name)); got != c.want {
			t.Errorf("%s: got %t", c.name, got)
		}
	}
}
