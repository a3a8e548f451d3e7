package command

import (
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/cli/output"
	"skep/internal/access/remote"
	"skep/internal/access/users"
	"skep/internal/sys/escape"
)

// noteExpiry warns if the certificate in dir stops working soon. user is the
// server's description of the caller, or nil. It may end before the certificate does.
func (c *Connection) noteExpiry(dir string, user *skep.User) error {
	config, err := remote.LoadCertificate(dir)
	if err != nil {
		return err
	}
	cert := config.Certificates[0].Leaf
	end := cert.NotAfter
	if limit := user.GetExpiresAt(); limit != nil && limit.AsTime().Before(end) {
		end = limit.AsTime()
	}
	if now := time.Now(); end.Sub(now) <= users.ExpiryNotice {
		_, name := users.Claimed(cert)
		fmt.Fprintf(c.Notices, "Warning: the certificate in %s expires at %s (%s): replace it with the files that "+
			"an admin gets from 'swarmctl user renew %s --out DIR'\n",
			escape.Line(dir), end.UTC().Format(time.RFC3339), output.TimeLeft(now, timestamppb.New(end)), escape.Line(name))
	}
	return nil
}
