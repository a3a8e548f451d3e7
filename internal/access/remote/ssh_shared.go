package remote

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// keepOpenCommand keeps a session open until its input ends, so that the connection also ends if swarmctl is killed.
const keepOpenCommand = "echo 'skep-stdio 1'; exec cat"

// Shared keeps one ssh connection to each host, for a command that starts ssh many times. Firewalls limit the rate of
// new connections, and each may prompt the user. The zero value is ready. It is not safe for concurrent use.
type Shared struct {
	dir     string
	masters map[string]master // by destination
}

// master is an ssh process whose connection other ssh processes use.
type master struct {
	session net.Conn
	// controlPath is empty if the user has configured one.
	controlPath string
}

// Open connects to the host of server unless it has done so, and returns a server that uses that connection. If the
// connection is lost, ssh makes a new one for each use. A nil Shared returns server unchanged.
func (s *Shared) Open(ctx context.Context, server Server, notices io.Writer) (Server, error) {
	if s == nil || server.url.Scheme != "ssh" {
		return server, nil
	}
	destination := strings.Join(sshDestination(server.url), " ")
	if m, open := s.masters[destination]; open {
		server.controlPath = m.controlPath
		return server, nil
	}
	config := server.sshConfig(ctx)
	canShare := isSet(config, "controlmaster")
	if !canShare {
		return server, nil
	}
	if s.dir == "" {
		dir, err := os.MkdirTemp("/tmp", "swarmctl-ssh-") // $TMPDIR may be too long for a socket
		if err != nil {
			fmt.Fprintln(notices, "Warning: each step needs an ssh connection of its own:", err)
			return server, nil
		}
		s.dir, s.masters = dir, map[string]master{}
	}
	// Without keepalives, sessions would hang on the connection to a lost host.
	options := []string{"-o", "ControlMaster=auto", "-o", "ServerAliveInterval=30"}
	if !isSet(config, "controlpath") {
		server.controlPath = filepath.Join(s.dir, strconv.Itoa(len(s.masters)))
		options = append(options, "-o", "ControlPersist=no")
	}
	session, err := server.dialSSH(ctx, append(options, server.sshArguments(ctx, keepOpenCommand)...), notices)
	if err != nil {
		return server, err
	}
	s.masters[destination] = master{session: session, controlPath: server.controlPath}
	return server, nil
}

// Close ends the connections.
func (s *Shared) Close() {
	for _, m := range s.masters {
		m.session.Close()
	}
	_ = os.RemoveAll(s.dir) // it holds only dead sockets
}
