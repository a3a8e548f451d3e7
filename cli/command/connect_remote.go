package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"

	"skep/api/skep"
	"skep/internal/access/remote"
	"skep/internal/machine/hostsetup"
	"skep/internal/sys/escape"
)

const (
	// probeTimeout is longer than a manager waits for a leader, so that its explanation arrives.
	probeTimeout = 10 * time.Second
	// pingInterval finds a dead server, and keeps firewalls from dropping a quiet stream.
	pingInterval = 30 * time.Second
)

// connectFirst connects to the first server of t that can serve the swarm. The choice is made before
// the command's first request, and only WithFailover revises it, so no other write can reach two managers.
func (c *Connection) connectFirst(ctx context.Context, t Target) error {
	var failures []string
	var leaderless []remote.Server
	for _, server := range t.Servers {
		err := c.connect(ctx, server, t.certPath)
		var user *skep.User
		switch {
		case err != nil:
		case len(t.Servers) > 1:
			user, err = probe(ctx, c.GRPC)
		case server.NeedsCertificate():
			user, _ = probe(ctx, c.GRPC) // the command's own request reports a failure
		}
		if err == nil && server.NeedsCertificate() {
			err = c.noteExpiry(t.certPath, user)
		}
		if err == nil {
			for _, failure := range failures {
				fmt.Fprintln(c.Notices, "Warning: skipped", escape.Line(failure))
			}
			return nil
		}
		c.Release()
		if ctx.Err() != nil {
			return ctx.Err()
		}
		failures = append(failures, fmt.Sprintf("%s: %s", server, status.Convert(err).Message()))
		if status.Code(err) == codes.Unavailable {
			leaderless = append(leaderless, server)
		}
	}
	if c.AcceptsLeaderless && len(leaderless) > 0 && c.connect(ctx, leaderless[0], t.certPath) == nil {
		return nil
	}
	if len(failures) == 1 {
		return Exitf(ExitUnavailable, "cannot connect to %s", failures[0])
	}
	return Exitf(ExitUnavailable, "no server is available:\n  %s", strings.Join(failures, "\n  "))
}

// WithFailover makes a request that is safe to repeat. If the server is unavailable, the next request goes to the
// first server that answers.
func (c *Connection) WithFailover(ctx context.Context, request func() error) error {
	const pause = time.Second // each attempt may start ssh for every server
	err := request()
	if OutcomeUnknown(err) {
		err = status.Error(codes.Unavailable, status.Convert(err).Message())
	}
	if ExitStatus(err) != ExitUnavailable || !c.HasAlternatives {
		return err
	}
	c.Release()
	select {
	case <-time.After(pause):
	case <-ctx.Done():
	}
	return status.Error(codes.Unavailable, status.Convert(err).Message())
}

// Promptly makes a request that a manager answers at once. If it does not, it counts as unavailable, because the
// connection to a frozen manager stays open.
func (c *Connection) Promptly(ctx context.Context, request func(context.Context) error) error {
	if _, err := c.Dial(); err != nil { // the time that it takes to skip a silent server is not the next one's
		return err
	}
	attempt, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	err := request(attempt)
	if status.Code(err) == codes.DeadlineExceeded && ctx.Err() == nil {
		return status.Errorf(codes.Unavailable, "no answer within %s", probeTimeout)
	}
	return err
}

// ShareSSH makes the command use one ssh connection to each host, until it calls done. Commands that need only one
// session do not share it, because a new connection notices a lost host sooner.
func (c *Connection) ShareSSH() (done func()) {
	c.SSH = &remote.Shared{}
	return func() {
		c.Release()
		c.SSH.Close()
	}
}

// RunOn runs a command on a host, and returns its output.
func (c *Connection) RunOn(ctx context.Context, host remote.Server, command string, in io.Reader) (string, error) {
	host, err := c.SSH.Open(ctx, host, c.Notices)
	if err != nil {
		return "", err
	}
	out, err := host.Run(ctx, command, in, c.Notices)
	if failure, ran := errors.AsType[*remote.CommandError](err); ran {
		return "", hostsetup.WithSudoAdvice(err, failure.Status, failure.Output, escape.Argument(host.String()))
	}
	return out, err
}

// connect reaches server at once, so that ssh's prompts do not count towards a request's deadline.
func (c *Connection) connect(ctx context.Context, server remote.Server, certPath string) error {
	server.Unattended = c.Unattended
	server, err := c.SSH.Open(ctx, server, c.Notices)
	if err != nil {
		return err
	}
	dialer, err := server.Connect(ctx, certPath, c.Notices)
	if err != nil {
		return err
	}
	conn, err := newClientConn("passthrough:///localhost",
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return dialer.Next(ctx) }),
		grpc.WithIdleTimeout(0),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: backoff.DefaultConfig, MinConnectTimeout: time.Minute}),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: pingInterval}))
	if err != nil {
		dialer.Close()
		return err
	}
	c.Path, c.GRPC, c.Remote = server.String(), conn, !server.IsLocal()
	c.close = func() error {
		defer dialer.Close()
		return conn.Close()
	}
	return nil
}

// probe returns an error unless the server is a manager that has a leader. It returns the caller if the
// server describes one.
func probe(ctx context.Context, conn grpc.ClientConnInterface) (*skep.User, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	user, err := skep.NewUsersClient(conn).WhoAmI(ctx, &skep.WhoAmIRequest{})
	if code := status.Code(err); code == codes.Unimplemented || code == codes.PermissionDenied {
		return nil, nil // a manager that awaits its upgrade, or a refusal that every manager would repeat
	}
	return user, err
}

// HasDeployRole reports whether the manager says that the caller has that role. The connection must be open.
func (c *Connection) HasDeployRole(ctx context.Context) bool {
	user, _ := probe(ctx, c.GRPC)
	return user.GetRights().GetRole() == skep.Rights_DEPLOY
}
