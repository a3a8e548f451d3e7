package remote

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"skep/internal/sys/escape"
)

const (
	// RelayCommand is the swarmctl command that ssh runs on the server. It calls Relay.
	RelayCommand = "dial-stdio"
	// greeting separates what the login shell prints from the relayed bytes.
	greeting = "skep-stdio 1\n"
	// maxNoise limits both the output before the greeting and the error output that is kept.
	maxNoise = 64 << 10
)

// Relay copies between a control socket and the standard streams, until the socket closes.
func Relay(ctx context.Context, socket string, in io.Reader, out io.Writer) error {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", socket)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	if _, err := io.WriteString(out, greeting); err != nil {
		return err
	}
	go func() { // a read of standard input cannot be interrupted, so this may end with the process
		_, _ = io.Copy(conn, in)
		_ = conn.(*net.UnixConn).CloseWrite()
	}()
	_, err = io.Copy(out, conn)
	return err
}

// sshDestination returns the arguments that name the host of u.
func sshDestination(u *url.URL) (args []string) {
	if user := u.User.Username(); user != "" {
		args = append(args, "-l", user)
	}
	if u.Port() != "" {
		args = append(args, "-p", u.Port())
	}
	return append(args, "--", u.Hostname())
}

// sshArguments returns the arguments with which ssh runs a command on s.
func (s Server) sshArguments(ctx context.Context, command string) []string {
	config := s.sshConfig(ctx)
	options := append([]string{"-T"}, timeoutOption(config)...)
	if isSet(config, "remotecommand") { // ssh refuses to run it together with ours
		options = append(options, "-o", "RemoteCommand=none")
	}
	if s.Unattended {
		options = append(options, "-o", "BatchMode=yes")
	}
	if s.controlPath != "" {
		options = append(options, "-S", s.controlPath)
	}
	return slices.Concat(options, sshDestination(s.url), []string{command})
}

// relayCommandLine returns the command that connects its standard streams to the control socket of u.
func relayCommandLine(u *url.URL) string {
	command := "swarmctl " + RelayCommand
	if strings.Trim(u.Path, "/") != "" { // the server's shell reads the command
		command += " --socket " + escape.SingleQuoted(u.Path)
	}
	return command
}

// sshConn is a connection through an ssh process, which Close ends.
type sshConn struct {
	bufferedConn
	stop func() error
}

func (c *sshConn) Close() error {
	err := c.Conn.Close()
	_ = c.stop() // reports only the signal
	return err
}

func findSSH() (string, error) {
	ssh, err := exec.LookPath("ssh")
	if err != nil {
		return "", errors.New("ssh is not in PATH: install an OpenSSH client")
	}
	return ssh, nil
}

// dialSSH starts ssh, and returns once the remote command has printed the greeting.
func (s Server) dialSSH(ctx context.Context, args []string, notices io.Writer) (net.Conn, error) {
	ssh, err := findSSH()
	if err != nil {
		return nil, err
	}
	conn, child, err := socketPair()
	if err != nil {
		return nil, err
	}
	// Ctrl-C reaches ssh too, which must ignore it so that swarmctl can still talk to the server. A
	// process group of its own would keep ssh from prompting.
	running, terminate := context.WithCancel(context.WithoutCancel(ctx))
	shell := append([]string{"-c", `trap '' INT; exec "$0" "$@"`, ssh}, args...)
	cmd := exec.CommandContext(running, "/bin/sh", shell...)
	if s.Unattended { // BatchMode does not reach the ssh for a jump host
		cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
		cmd.Env = append(os.Environ(), "SSH_ASKPASS_REQUIRE=never", "DISPLAY=")
	}
	stderr := &messages{out: notices}
	cmd.Stdin, cmd.Stdout, cmd.Stderr = child, child, stderr
	cmd.Cancel = func() error {
		stderr.mute()
		return cmd.Process.Signal(syscall.SIGTERM)
	}
	cmd.WaitDelay = time.Second // a ControlPersist master keeps standard error open
	err = cmd.Start()
	child.Close()
	wait := sync.OnceValue(cmd.Wait)
	c := &sshConn{bufferedConn{conn, bufio.NewReader(conn)}, func() error { terminate(); return wait() }}
	if err != nil {
		return nil, errors.Join(err, c.Close())
	}
	interrupt := context.AfterFunc(ctx, func() { terminate(); conn.Close() })
	err = skipToGreeting(c.reader)
	if errors.Is(err, io.EOF) {
		err = stderr.explainExit(wait())
	}
	if !interrupt() {
		err = ctx.Err()
	}
	if err != nil {
		_ = c.Close()
		return nil, err
	}
	return c, nil
}

func skipToGreeting(r *bufio.Reader) error {
	for seen := []byte(nil); !bytes.HasSuffix(seen, []byte(greeting)); {
		if len(seen) > maxNoise {
			return errors.New("the login shell does not stop printing: check the ssh user's shell and forced command")
		}
		b, err := r.ReadByte()
		if err != nil {
			if refusal := refusedUser(seen); refusal != nil {
				return refusal
			}
			return err
		}
		seen = append(seen, b)
	}
	return nil
}

// otherUserAdvice matches what the images of cloud providers print instead of running a command as root.
var otherUserAdvice = regexp.MustCompile(`(?i)^Please log ?in as [ -~]{1,200}$`)

// refusedUser returns an error if the standard output of ssh only asks for another user. Some hosts then exit with 0.
func refusedUser(output []byte) error {
	line := otherUserAdvice.Find(bytes.TrimSpace(output))
	if line == nil {
		return nil
	}
	return fmt.Errorf("the host ran no command, and printed: %s", line)
}

// socketPair returns a connection, and its other end as a file for a child process.
func socketPair() (net.Conn, *os.File, error) {
	syscall.ForkLock.RLock()
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err == nil {
		syscall.CloseOnExec(fds[0])
		syscall.CloseOnExec(fds[1])
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return nil, nil, os.NewSyscallError("socketpair", err)
	}
	own, child := os.NewFile(uintptr(fds[0]), "ssh"), os.NewFile(uintptr(fds[1]), "ssh")
	defer own.Close()
	conn, err := net.FileConn(own)
	if err != nil {
		return nil, nil, errors.Join(err, child.Close())
	}
	return conn, child, nil
}

// bufferedConn reads through a buffer that may already hold bytes.
type bufferedConn struct {
	net.Conn
	reader *bufio.Reader
}

func (c bufferedConn) Read(p []byte) (int, error) { return c.reader.Read(p) }
