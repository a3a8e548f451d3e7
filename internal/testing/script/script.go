package script

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	"golang.org/x/sys/unix"
)

// minPollInterval is the minimum delay between attempts. Poll waits as long as the last attempt took,
// leaving half the time to the programs under test, and tries once more at the deadline.
const minPollInterval = 20 * time.Millisecond

// Poll calls check until it returns "". On timeout it fails the script with the last result.
func Poll(ts *testscript.TestScript, limit time.Duration, check func() string) {
	limit *= timeoutFactor
	deadline := time.Now().Add(limit)
	for {
		begun := time.Now()
		missing := check()
		if missing == "" {
			return
		}
		if expired(ts) {
			ts.Fatalf("at the deadline of the script: %s", missing)
		}
		if time.Now().After(deadline) {
			ts.Fatalf("after %s: %s", limit, missing)
		}
		<-time.After(min(max(minPollInterval, time.Since(begun)), time.Until(deadline)))
	}
}

// Until implements "until TIME [!] stdout|stderr [-count=N] PATTERN -- PROGRAM ARG…". It reruns the
// program until its output matches. A program that hangs is killed after TIME.
func Until(ts *testscript.TestScript, neg bool, args []string) {
	limit, want, command := parseUntil(ts, neg, args)
	var out, errs bytes.Buffer
	Poll(ts, limit, func() string {
		out.Reset()
		errs.Reset()
		// ts.Exec would log every attempt.
		ctx, cancel := context.WithTimeout(context.Background(), timeoutFactor*limit)
		defer cancel()
		c := exec.CommandContext(ctx, lookPath(ts, command[0]), command[1:]...)
		c.Dir, c.Stdout, c.Stderr, c.WaitDelay = ts.MkAbs("."), &out, &errs, time.Second
		for _, name := range []string{"PATH", "HOME", "WORK", "TMPDIR", "GORACE", "SWARM_SOCKET", "DOCKER_HOST"} {
			c.Env = append(c.Env, name+"="+ts.Getenv(name))
		}
		for _, name := range []string{"HOST", "PGHOST", "PGUSER", "PGDATABASE", "PGCONNECT_TIMEOUT"} {
			if value := ts.Getenv(name); value != "" {
				c.Env = append(c.Env, name+"="+value)
			}
		}
		err := c.Run()
		from := out.Bytes()
		if want.stream == "stderr" {
			from = errs.Bytes()
		}
		got := len(want.pattern.FindAll(from, -1))
		switch {
		case want.absent && got == 0, !want.absent && want.count < 0 && got > 0, !want.absent && want.count == got:
			return ""
		}
		return fmt.Sprintf("%s of %s (%v) has %d matches of %q:\n%s%s",
			want.stream, strings.Join(command, " "), err, got, want.pattern, out.Bytes(), errs.Bytes())
	})
	ts.Check(errors.Join(write(ts.Stdout(), &out), write(ts.Stderr(), &errs)))
}

func write(to io.Writer, from *bytes.Buffer) error {
	_, err := from.WriteTo(to)
	return err
}

// lookPath finds a program in the script's PATH.
func lookPath(ts *testscript.TestScript, program string) string {
	for _, dir := range filepath.SplitList(ts.Getenv("PATH")) {
		if path, err := exec.LookPath(filepath.Join(dir, program)); err == nil {
			return path
		}
	}
	ts.Fatalf("no program %s", program)
	return ""
}

type expectation struct {
	stream  string
	pattern *regexp.Regexp
	count   int // -1: at least one
	absent  bool
}

func parseUntil(ts *testscript.TestScript, neg bool, args []string) (time.Duration, expectation, []string) {
	usage := func() { ts.Fatalf("usage: until TIME [!] stdout|stderr [-count=N] PATTERN -- PROGRAM ARG…") }
	dash := -1
	for i, arg := range args {
		if arg == "--" {
			dash = i
			break
		}
	}
	if neg || dash < 3 || dash == len(args)-1 {
		usage()
	}
	limit, err := time.ParseDuration(args[0])
	ts.Check(err)
	want, command := expectation{count: -1}, args[dash+1:]
	args = args[1:dash]
	if args[0] == "!" {
		want.absent, args = true, args[1:]
	}
	want.stream, args = args[0], args[1:]
	if len(args) == 2 {
		count, ok := strings.CutPrefix(args[0], "-count=")
		if !ok {
			usage()
		}
		want.count, err = strconv.Atoi(count)
		ts.Check(err)
		args = args[1:]
	}
	if len(args) != 1 || want.stream != "stdout" && want.stream != "stderr" {
		usage()
	}
	want.pattern, err = regexp.Compile("(?m)" + args[0])
	ts.Check(err)
	return limit, want, command
}

// Exits implements "exits STATUS PROGRAM ARG…". It runs the program and checks its exit status.
func Exits(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: exits STATUS PROGRAM ARG…")
	}
	want, err := strconv.Atoi(args[0])
	ts.Check(err)
	got := 0
	var exit *exec.ExitError
	if err := ts.Exec(args[1], args[2:]...); errors.As(err, &exit) {
		got = exit.ExitCode()
	} else if err != nil {
		ts.Fatalf("%v", err)
	}
	if got != want {
		ts.Fatalf("exit status %d, want %d", got, want)
	}
}

// Capture implements "capture NAME PATTERN". It sets the variable NAME to the first group of every
// match in the last stdout, joined by spaces.
func Capture(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: capture NAME PATTERN")
	}
	pattern, err := regexp.Compile("(?m)" + args[1])
	ts.Check(err)
	var found []string
	for _, m := range pattern.FindAllStringSubmatch(ts.ReadFile("stdout"), -1) {
		found = append(found, m[1])
	}
	if len(found) == 0 {
		ts.Fatalf("no match of %q in the last output", args[1])
	}
	ts.Setenv(args[0], strings.Join(found, " "))
}

// Signal implements "signal NAME PID|PROGRAM". PROGRAM must match exactly one background process.
func Signal(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: signal NAME PID|PROGRAM")
	}
	number := unix.SignalNum("SIG" + args[0])
	if number == 0 {
		ts.Fatalf("no signal %s", args[0])
	}
	pid, err := strconv.Atoi(args[1])
	if err != nil {
		pid = background(ts, args[1])
	}
	ts.Check(syscall.Kill(pid, number))
}

func background(ts *testscript.TestScript, program string) int {
	var pids []int
	for _, c := range ts.BackgroundCmds() {
		if filepath.Base(c.Path) == program {
			pids = append(pids, c.Process.Pid)
		}
	}
	if len(pids) != 1 {
		ts.Fatalf("%d processes of %s run in the background, need one", len(pids), program)
	}
	return pids[0]
}
