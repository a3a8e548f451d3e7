package keyfile

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"

	"skep/api/skep"
	"skep/internal/access/recoveryfile"
	"skep/internal/access/users"
	"skep/internal/backup/backupkey"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// savedForms returns a text as editors and shells may save it.
func savedForms(t *testing.T, text string) map[string]string {
	t.Helper()
	crlf := strings.ReplaceAll(text, "\n", "\r\n")
	wide, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(crlf)
	check(t, err)
	return map[string]string{
		"as written": text, "CRLF": crlf, "CR": strings.ReplaceAll(text, "\n", "\r"), "BOM": "\ufeff" + text, "UTF-16": wide,
		"indented": "\n  " + strings.ReplaceAll(text, "\n", "\n  "), "without the last newline": strings.TrimSpace(text),
	}
}

func TestRecognizeTheKeysOfBackups(t *testing.T) {
	t.Parallel()
	key, err := backupkey.Generate()
	check(t, err)
	file := recoveryfile.File{StateKey: key.String(), Repository: &skep.BackupRepository{Location: "/srv/backups", Password: rand.Text()}}.Format()
	edit := func(pattern, replacement string) string {
		return regexp.MustCompile("(?m)"+pattern).ReplaceAllString(file, replacement)
	}
	printed := "# public key: " + key.Recipient().String() + "\n" + key.String() + "\n"
	for name, test := range map[string]struct {
		text string
		want Kind
	}{
		"recovery file":         {file, Recovery},
		"with export":           {edit(`^(\w+=)`, "export $1"), Recovery},
		"without comments":      {edit(`^#.*\n`, ""), Recovery},
		"only the state key":    {edit(`^(#|RESTIC).*\n`, ""), Recovery},
		"without the state key": {edit(`^SKEP.*\n`, ""), Recovery},
		"with other quotes":     {edit(`='(.*)'`, ` = "$1"`), Recovery},
		"commented out":         {edit(`^`, "# "), Recovery},
		"appended to .env":      {"PORT=80\n" + file, Recovery},
		"as YAML":               {edit(`=`, ": "), Recovery},
		"backup key":            {printed, BackupKey},

		"template":              {edit(`='.*'`, "=''"), None},
		"template with dots":    {edit(`='.*'`, "=..."), None},
		"encrypted values":      {"RESTIC_PASSWORD=ENC[AES256_GCM,data:x]\nSKEP_STATE_KEY=ENC[AES256_GCM,data:y]\n", None},
		"script":                {"# Write the Skep recovery file\nRESTIC_PASSWORD=\"$1\"\nSKEP_STATE_KEY=$2\n", None},
		"settings of restic":    {"RESTIC_REPOSITORY=/srv\nRESTIC_PASSWORD=test\n", None},
		"another program's key": {"# created: 2026-01-01\n" + printed, None},
		"empty":                 {"", None},
	} {
		for form, text := range savedForms(t, test.text) {
			if got := Recognize("recovery.env", []byte(text)); got != test.want {
				t.Errorf("%s, %s: got %q, want %q", name, form, got, test.want)
			}
		}
	}
}

func issue(t *testing.T, issuer string) (certificate, key string) {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	check(t, err)
	template := &x509.Certificate{Subject: pkix.Name{CommonName: issuer}}
	certDER, err := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
	check(t, err)
	keyDER, err := x509.MarshalPKCS8PrivateKey(private)
	check(t, err)
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certDER})),
		string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER}))
}

func TestRecognizeTheKeyOfAUser(t *testing.T) {
	t.Parallel()
	userCert, userKey := issue(t, users.AuthorityName)
	siteCert, siteKey := issue(t, "example.com")
	for name, test := range map[string]struct {
		beside, text string
		want         Kind
	}{
		"user's key":                   {userCert, userKey, UserKey},
		"bundle":                       {"", userCert + userKey, UserKey},
		"user's certificate":           {userCert, userCert, None},
		"site's key":                   {siteCert, siteKey, None},
		"site's key beside the user's": {userCert, siteKey, None},
	} {
		dir := t.TempDir()
		for form, text := range savedForms(t, test.text) {
			check(t, os.WriteFile(filepath.Join(dir, "cert.pem"), []byte(savedForms(t, test.beside)[form]), 0o600))
			if got := Recognize(filepath.Join(dir, "renamed"), []byte(text)); got != test.want {
				t.Errorf("%s, %s: got %q, want %q", name, form, got, test.want)
			}
		}
	}
}
