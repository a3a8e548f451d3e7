package remote

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/netip"
	"net/url"
	"os/exec"
	"strings"
	"time"
)

// IsHost reports whether s is a host that ssh reaches, with the default control socket.
func (s Server) IsHost() bool { return s.url.Scheme == "ssh" && strings.Trim(s.url.Path, "/") == "" }

// Hostname returns the name or address of a host.
func (s Server) Hostname() string { return strings.TrimSuffix(s.url.Hostname(), ".") }

// AtHost returns the host at addr, with the ssh user and port of s. s is a host or the zero value.
func (s Server) AtHost(addr netip.Addr) Server {
	host := &url.URL{Scheme: "ssh", Host: addr.String()}
	if addr.Is6() {
		host.Host = "[" + host.Host + "]"
	}
	if s.url != nil {
		host.User = s.url.User
		if port := s.url.Port(); port != "" {
			host.Host += ":" + port
		}
	}
	return Server{url: host}
}

// Run has the login shell of a host run a command, and returns its output. notices gets the error output as it comes.
func (s Server) Run(ctx context.Context, command string, in io.Reader, notices io.Writer) (string, error) {
	ssh, err := findSSH()
	if err != nil {
		return "", err
	}
	cmd := exec.CommandContext(ctx, ssh, s.sshArguments(ctx, command)...)
	var out bytes.Buffer
	stderr := &messages{out: notices}
	cmd.Stdin, cmd.Stdout, cmd.Stderr = in, &out, stderr
	cmd.WaitDelay = time.Second // a ControlPersist master keeps standard error open
	err = cmd.Run()
	if refusal := refusedUser(out.Bytes()); refusal != nil {
		return "", refusal
	}
	if err == nil || errors.Is(err, exec.ErrWaitDelay) {
		return out.String(), nil
	}
	if cause := stderr.cause(); cause != "" {
		return "", &CommandError{Status: cmd.ProcessState.ExitCode(), Output: out.String(), cause: cause}
	}
	return "", err
}

// CommandError is the failure of a command on a host. Its text is the last line of the command's error output.
type CommandError struct {
	// Status is the exit status, or -1 if a signal has ended ssh.
	Status int
	Output string
	cause  string
}

func (e *CommandError) Error() string { return e.cause }
