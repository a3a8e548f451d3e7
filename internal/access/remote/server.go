package remote

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"strconv"
	"strings"
	"time"
)

// connectTimeout limits the time to reach a server. It excludes ssh's prompts.
const connectTimeout = 10 * time.Second

// Server is the address of a swarmd.
type Server struct {
	// Unattended makes a connection fail where ssh would prompt.
	Unattended bool

	url *url.URL
	// controlPath is the socket of a [Shared] connection, or empty.
	controlPath string
}

// Parse reads ssh://[USER@]HOST[:PORT][/SOCKET], tcp://HOST:PORT or unix:///SOCKET. USER@HOST is short for ssh://USER@HOST.
func Parse(text string) (Server, error) {
	const forms = "use ssh://[USER@]HOST[:PORT][/SOCKET], tcp://HOST:PORT or unix:///SOCKET"
	if strings.Contains(text, "@") && !strings.Contains(text, "://") {
		text = "ssh://" + text
	}
	u, err := url.Parse(text)
	if err != nil { // the error is not repeated, because it could quote a password
		return Server{}, errors.New("the server is not a valid URL: " + forms)
	}
	if _, ok := u.User.Password(); ok {
		return Server{}, fmt.Errorf("server %q contains a password: use an ssh key, or let ssh prompt", u.Redacted())
	}
	if !wellFormed(u) {
		return Server{}, fmt.Errorf("invalid server %q: %s", text, forms)
	}
	return Server{url: u}, nil
}

func wellFormed(u *url.URL) bool {
	port, err := strconv.ParseUint(u.Port(), 10, 16)
	validPort, hasPath := err == nil && port > 0, strings.Trim(u.Path, "/") != ""
	if u.RawQuery != "" || u.Fragment != "" {
		return false
	}
	switch u.Scheme {
	case "ssh":
		looksLikeOption := strings.HasPrefix(u.Hostname(), "-") || strings.HasPrefix(u.User.Username(), "-")
		return u.Hostname() != "" && !looksLikeOption && (validPort || u.Port() == "")
	case "tcp":
		return u.Hostname() != "" && validPort && u.User == nil && !hasPath
	case "unix":
		return u.Host == "" && u.User == nil && hasPath
	}
	return false
}

// Socket returns the server at a local control socket.
func Socket(path string) Server { return Server{url: &url.URL{Scheme: "unix", Path: path}} }

// IsLocal reports whether s is a socket on this machine.
func (s Server) IsLocal() bool { return s.url.Scheme == "unix" }

// NeedsCertificate reports whether s is a user port.
func (s Server) NeedsCertificate() bool { return s.url.Scheme == "tcp" }

// String returns the URL of a remote server, or the path of a local one.
func (s Server) String() string {
	if s.IsLocal() {
		return s.url.Path
	}
	return s.url.String()
}

// Dial returns a connection that carries plain HTTP/2. certPath is the directory of the user's
// certificate, which only a user port needs. notices gets the messages of ssh. The connection outlives ctx.
func (s Server) Dial(ctx context.Context, certPath string, notices io.Writer) (net.Conn, error) {
	switch s.url.Scheme {
	case "ssh":
		return s.dialSSH(ctx, s.sshArguments(ctx, relayCommandLine(s.url)), notices)
	case "tcp":
		return dialTLS(ctx, s.url, certPath)
	}
	return new(net.Dialer).DialContext(ctx, "unix", s.url.Path)
}
