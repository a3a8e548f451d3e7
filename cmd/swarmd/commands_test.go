package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"skep/api"
	"skep/client"
	"skep/internal/machine/hostsetup"
	"skep/internal/testing/script"
	"skep/internal/testing/testhost"
	"skep/node"
)

// alive PID… asserts that the processes are running.
func alive(ts *testscript.TestScript, neg bool, args []string) {
	for _, pid := range pids(ts, args) {
		r := runs(pid)
		if r == neg {
			ts.Fatalf("process %d runs: %t, want %t", pid, r, !neg)
		}
	}
}

// gone PID… waits for the processes to exit.
func gone(ts *testscript.TestScript, neg bool, args []string) {
	if neg {
		ts.Fatalf("unsupported: ! gone")
	}
	for _, pid := range pids(ts, args) {
		script.Poll(ts, 15*time.Second, func() string {
			if runs(pid) {
				return fmt.Sprintf("process %d still runs", pid)
			}
			return ""
		})
	}
}

// get URL prints the response to a GET request.
func get(ts *testscript.TestScript, neg bool, args []string) {
	if len(args) != 1 {
		ts.Fatalf("usage: get URL")
	}
	client := http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	answer, err := client.Get(args[0])
	if err == nil {
		defer answer.Body.Close()
		_, err = io.Copy(ts.Stdout(), answer.Body)
	}
	failed := err != nil
	if failed != neg {
		ts.Fatalf("get %s: %v", args[0], err)
	}
}

// scriptTest is the key of the script's test among its values.
type scriptTest struct{}

// port NAME sets the variable NAME to a TCP port that is reserved until the script ends.
func port(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: port NAME")
	}
	ts.Setenv(args[0], strconv.Itoa(testhost.Port(ts.Value(scriptTest{}).(testing.TB))))
}

// edit FILE OLD NEW replaces a pattern in a file.
func edit(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 3 {
		ts.Fatalf("usage: edit FILE PATTERN NEW")
	}
	file := ts.MkAbs(args[0])
	data, err := os.ReadFile(file)
	ts.Check(err)
	pattern, err := regexp.Compile(args[1])
	ts.Check(err)
	if !pattern.Match(data) {
		ts.Fatalf("no match of %q in %s", args[1], args[0])
	}
	ts.Check(os.WriteFile(file, pattern.ReplaceAll(data, []byte(args[2])), 0o600))
}

// damage FILE OFFSET inverts one byte.
func damage(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: damage FILE OFFSET")
	}
	file := ts.MkAbs(args[0])
	data, err := os.ReadFile(file)
	ts.Check(err)
	offset, err := strconv.Atoi(args[1])
	ts.Check(err)
	data[offset] = ^data[offset]
	ts.Check(os.WriteFile(file, data, 0o600))
}

// powercut DIR simulates a power loss by killing every process with files open under DIR. It returns
// once they have released the directory.
func powercut(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: powercut DIR")
	}
	var killed []unix.PollFd
	for _, p := range running(func(pid int) bool { return holds(pid, ts.MkAbs(args[0])) }) {
		// The process may have exited when another was killed.
		fd, err := unix.PidfdOpen(p.pid, 0)
		if errors.Is(err, unix.ESRCH) {
			continue
		}
		ts.Check(err)
		defer unix.Close(fd)
		if err := unix.PidfdSendSignal(fd, unix.SIGKILL, nil, 0); !errors.Is(err, unix.ESRCH) {
			ts.Check(err)
		}
		killed = append(killed, unix.PollFd{Fd: int32(fd), Events: unix.POLLIN})
	}
	// A killed process holds its files and locks until its last thread exits, which the pidfd signals.
	for i := range killed {
		script.Poll(ts, 10*time.Second, func() string {
			if n, _ := unix.Poll(killed[i:i+1], 0); n == 0 {
				return "a process that was killed runs on"
			}
			return ""
		})
	}
}

// deserted waits until all of the script's processes have exited.
func deserted(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 0 {
		ts.Fatalf("usage: deserted")
	}
	script.Poll(ts, 10*time.Second, func() string {
		var left []string
		for _, p := range processesOf(ts.Getenv("WORK")) {
			left = append(left, fmt.Sprintf("%d %s", p.pid, p.command))
		}
		if len(left) > 0 {
			return "these run on:\n" + strings.Join(left, "\n")
		}
		return ""
	})
}

// pids parses args, each of which may hold several PIDs.
func pids(ts *testscript.TestScript, args []string) []int {
	var out []int
	for field := range strings.FieldsSeq(strings.Join(args, " ")) {
		pid, err := strconv.Atoi(field)
		ts.Check(err)
		out = append(out, pid)
	}
	if len(out) == 0 {
		ts.Fatalf("no process is named")
	}
	return out
}

// fill SOCKET COUNT BYTES concurrently creates COUNT configs of BYTES bytes.
func fill(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 3 {
		ts.Fatalf("usage: fill SOCKET COUNT BYTES")
	}
	count, err := strconv.Atoi(args[1])
	ts.Check(err)
	size, err := strconv.Atoi(args[2])
	ts.Check(err)
	conn, err := client.DialSocket(ts.MkAbs(args[0]), client.Retry())
	ts.Check(err)
	defer conn.Close()
	var group errgroup.Group
	group.SetLimit(4)
	for i := range count {
		group.Go(func() error {
			ctx, cancel := context.WithTimeout(context.Background(), requestLimit)
			defer cancel()
			spec := &api.ConfigSpec{Annotations: &api.Annotations{Name: fmt.Sprint("fill", i)}, Data: bytes.Repeat([]byte{byte(i)}, size)}
			_, err := api.NewControlClient(conn).CreateConfig(ctx, &api.CreateConfigRequest{Spec: spec})
			return err
		})
	}
	ts.Check(group.Wait())
}

func TestRestoreAsksForTheEngineFlagOnlyIfNobodySetsIt(t *testing.T) {
	t.Parallel()
	for variable, want := range map[string]bool{"OTHER": true, hostsetup.StartsSwarmdVariable: false} {
		getenv := func(name string) string { return map[string]string{variable: "1"}[name] }
		if got := needsEngineFlag(&node.Restored{Paired: true}, getenv); got != want {
			t.Errorf("with %s: got %t", variable, got)
		}
	}
}
