package accesscmd

import (
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"skep/api/skep"
	"skep/ca"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/access/remote"
	"skep/internal/access/users"
	"skep/internal/sys/escape"
	"skep/internal/sys/vfs"
)

// issuedTo reports whether cert belongs to the user with the given name or ID.
func issuedTo(cert *x509.Certificate, user string) bool {
	id, name := users.Claimed(cert)
	return user == id || strings.EqualFold(user, name)
}

type certificateFlags struct {
	dir string
	ttl time.Duration
}

func addCertificateFlags(set *pflag.FlagSet) *certificateFlags {
	f := &certificateFlags{}
	set.StringVar(&f.dir, "out", "", "`DIR` for ca.pem, cert.pem and key.pem")
	set.DurationVar(&f.ttl, "ttl", users.DefaultTTL, "Lifetime of the user from now, a `DURATION` from 1m to 43800h")
	return f
}

// certify generates a key, has issue sign it, and writes the files to dir.
func certify(a *command.App, dir string, issue func(skep.UsersClient, []byte) (*skep.UserCertificate, error)) error {
	if dir == "" {
		return errors.New("--out is missing: name a directory for the certificate")
	}
	key, err := ca.NewKey()
	if err != nil {
		return err
	}
	csr, csrErr := key.Request()
	keyPEM, keyErr := key.Reveal()
	if err := errors.Join(csrErr, keyErr); err != nil {
		return err
	}
	if err := checkWritable(dir); err != nil {
		return fmt.Errorf("--out: %w", err)
	}
	var issued *skep.UserCertificate
	if err := withUsers(a.Conn, func(client skep.UsersClient) (err error) {
		issued, err = issue(client, csr)
		return err
	}); err != nil {
		return err
	}
	user := issued.GetUser()
	if err := saveCredentials(dir, issued, keyPEM); err != nil {
		return fmt.Errorf("user %s is stored, but its certificate was not saved: %w; run 'swarmctl user renew'",
			user.GetName(), err)
	}
	if a.Format == "json" {
		return output.Inspect(a.Console, user, nil)
	}
	fmt.Fprintln(a.Out, escape.Line(user.GetName()))
	fmt.Fprintf(a.Err, "Wrote ca.pem, cert.pem and key.pem to %s. The user expires at %s.\n",
		escape.Line(dir), user.GetExpiresAt().AsTime().Format(time.RFC3339))
	return nil
}

// checkWritable creates dir if necessary, and a file in it that it removes again.
func checkWritable(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	f, err := os.CreateTemp(dir, ".swarmctl-*.partial")
	if err != nil {
		return err
	}
	return errors.Join(f.Close(), os.Remove(f.Name()))
}

// saveCredentials writes a user's three files. The lock keeps two renewals from mixing theirs.
func saveCredentials(dir string, issued *skep.UserCertificate, keyPEM []byte) error {
	caFile := filepath.Join(dir, remote.CAFile)
	lock, err := command.LockFolderOf(caFile)
	if err != nil {
		return err
	}
	defer lock.Close()
	if err := vfs.ReplaceFile(vfs.OS(), caFile, issued.GetCaCertificate()); err != nil {
		return err
	}
	if err := vfs.ReplaceFile(vfs.OS(), filepath.Join(dir, remote.KeyFile), keyPEM); err != nil {
		return err
	}
	return vfs.ReplaceFile(vfs.OS(), filepath.Join(dir, remote.CertFile), issued.GetCertificate())
}
