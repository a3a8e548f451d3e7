package life

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"
)

// The exit statuses of swarmctl that the checks tell apart, from its help text.
const (
	exitFailed      = 3
	exitTimeout     = 4
	exitUnavailable = 7
	exitInterrupted = 130
	// exitKilled is not swarmctl's: it stands for a command that a signal has ended.
	exitKilled = -1
)

// progressLine matches what swarmctl prints while it follows an operation that the leader has accepted.
var progressLine = regexp.MustCompile(`^\d{4}-\d\d-\d\dT\S+ `)

// command is one run of a program, as a user sees it.
type command struct {
	line         string
	began, ended time.Time
	output       string
	status       int
	// followed means that it has printed progress.
	followed bool
}

func (c *command) String() string { return fmt.Sprintf("'%s' exited with %d", c.line, c.status) }

func (c *command) succeeded() bool { return c.status == 0 }

// achieved also accepts that 'node activate' finds nothing to do, as after a drain that has failed.
func (c *command) achieved() bool { return c.succeeded() || c.says("is already active") }

// says reports whether the output matches a regular expression.
func (c *command) says(pattern string) bool { return regexp.MustCompile(pattern).MatchString(c.output) }

// invocation says how to run a command.
type invocation struct {
	via   *node    // the manager whose socket swarmctl uses
	args  []string // with the program
	input string
	// onProgress, if set, is called for each progress line.
	onProgress func()
	// signals, if set, delivers a signal for the program.
	signals <-chan syscall.Signal
}

func (s *swarm) process(ctx context.Context, via *node, args []string) *exec.Cmd {
	p := exec.CommandContext(ctx, args[0], args[1:]...)
	p.Env = append(s.environment(), "SWARM_SOCKET="+via.controlSocket())
	p.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return p
}

func (s *swarm) swarmctl(args ...string) []string {
	return append([]string{filepath.Join(s.bin, "swarmctl")}, args...)
}

// run runs a command and records it in the journal. It fails only if the command cannot start or does not end.
func (s *swarm) run(ctx context.Context, in invocation) (*command, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	c := &command{line: filepath.Base(in.args[0]) + " " + strings.Join(in.args[1:], " "), began: time.Now()}
	p := s.process(ctx, in.via, in.args)
	p.Stdin = strings.NewReader(in.input)
	output, err := p.StdoutPipe()
	if err != nil {
		return nil, err
	}
	p.Stderr = p.Stdout
	if err := p.Start(); err != nil {
		return nil, err
	}
	pid := p.Process.Pid
	s.journal.printf("[%d] on %s: %s", pid, in.via.Name, c.line)

	closed := make(chan struct{})
	go func() {
		defer close(closed)
		for lines := bufio.NewScanner(output); lines.Scan(); {
			line := lines.Text()
			s.journal.printf("[%d]   %s", pid, progressLine.ReplaceAllString(line, ""))
			c.output += line + "\n"
			if progressLine.MatchString(line) {
				c.followed = true
				if in.onProgress != nil {
					in.onProgress()
				}
			}
		}
	}()
	select {
	case <-closed:
	case signal := <-in.signals:
		_ = p.Process.Signal(signal) // it may have exited
		<-closed
	}
	_ = p.Wait() // the status has the result
	c.ended = time.Now()
	c.status = p.ProcessState.ExitCode()
	s.journal.printf("[%d] exit %d", pid, c.status)
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return nil, fmt.Errorf("'%s' has not ended after %v", c.line, patience)
	}
	return c, ctx.Err()
}

// require runs swarmctl outside of any fault, where it must succeed.
func (s *swarm) require(ctx context.Context, args ...string) error {
	return s.requireOf(ctx, invocation{via: s.nodes[0], args: s.swarmctl(args...)})
}

func (s *swarm) requireOf(ctx context.Context, in invocation) error {
	c, err := s.run(ctx, in)
	if err != nil {
		return err
	}
	if !c.achieved() {
		return fmt.Errorf("%s, without any fault:\n%s", c, c.output)
	}
	return nil
}

// read returns the output of a swarmctl command that changes nothing. Any exit status other than 0 is also an error.
func (s *swarm) read(ctx context.Context, via *node, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	p := s.process(ctx, via, s.swarmctl(args...))
	var stderr strings.Builder
	p.Stderr = &stderr
	out, err := p.Output()
	if err != nil {
		err = fmt.Errorf("swarmctl %s on %s: %w: %s", strings.Join(args, " "), via.Name, err, strings.TrimSpace(stderr.String()))
	}
	return string(out), err
}

// exitStatus returns the exit status behind an error of read.
func exitStatus(err error) int {
	if err == nil {
		return 0
	}
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return exit.ExitCode()
	}
	return exitKilled
}
