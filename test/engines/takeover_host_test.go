package engines

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// shellHost runs shell commands in all namespaces of an engine's host, so that they can use the
// default paths.
type shellHost struct {
	*Engine
	t      *testing.T
	env    []string
	exited chan error // receives the result of the running swarmd
}

// boot sets up the default paths after the host has started.
func (h *shellHost) boot() {
	h.run(fmt.Sprintf("mkdir -p %[1]s/lib && mount --bind %[1]s/lib /var/lib && ln -s %s /run/docker.sock", h.dir, h.Socket))
}

func (h *shellHost) command(ctx context.Context, line string) *exec.Cmd {
	pid := strconv.Itoa(h.host.Process.Pid)
	c := exec.CommandContext(ctx, "nsenter", "--target", pid, "--net", "--uts", "--mount", "--pid=/proc/"+pid+"/ns/pid_for_children", "sh", "-ec", line)
	c.Env = slices.Concat([]string{"PATH=" + binaries(h.t) + ":" + os.Getenv("PATH"), "HOME=" + h.dir}, h.Environment(), h.env)
	c.WaitDelay = time.Second
	return c
}

func (h *shellHost) try(line string) (string, error) {
	ctx, cancel := context.WithTimeout(h.t.Context(), 5*time.Minute)
	defer cancel()
	out, err := h.command(ctx, line).CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

// run requires line to succeed and its output to match the patterns.
func (h *shellHost) run(line string, patterns ...string) string {
	h.t.Helper()
	out, err := h.try(line)
	if err != nil || !matchesAll(out, patterns) {
		h.t.Fatalf("%s: %s: error %v, want %q:\n%s", h.Name, line, err, patterns, out)
	}
	return out
}

// fails requires line to fail and its output to match the patterns.
func (h *shellHost) fails(line string, patterns ...string) {
	h.t.Helper()
	if out, err := h.try(line); err == nil || !matchesAll(out, patterns) {
		h.t.Fatalf("%s: %s: error %v, want a failure with %q:\n%s", h.Name, line, err, patterns, out)
	}
}

// until repeats line until it succeeds and its output matches the patterns.
func (h *shellHost) until(line string, patterns ...string) {
	h.t.Helper()
	for deadline := time.Now().Add(90 * time.Second); ; <-time.After(500 * time.Millisecond) {
		out, err := h.try(line)
		if err == nil && matchesAll(out, patterns) {
			return
		}
		if time.Now().After(deadline) {
			h.t.Fatalf("%s: %s: timed out with error %v, want %q:\n%s", h.Name, line, err, patterns, out)
		}
	}
}

func matchesAll(text string, patterns []string) bool {
	for _, p := range patterns {
		if !regexp.MustCompile("(?m)" + p).MatchString(text) {
			return false
		}
	}
	return true
}

// startSwarmd starts swarmd as documented.
func (h *shellHost) startSwarmd() { h.startDaemon(documented("Start the trial")[0]) }

func (h *shellHost) startDaemon(line string) {
	c := h.command(h.t.Context(), "echo $$ >/run/swarmd.pid; exec "+line+" >>"+filepath.Join(h.dir, "swarmd.log")+" 2>&1")
	exited := make(chan error, 1)
	h.exited = exited
	go func() { exited <- c.Run() }()
}

func (h *shellHost) killSwarmd() {
	h.t.Helper()
	h.run("kill -KILL $(cat /run/swarmd.pid)")
	<-h.exited
}

// awaitExit requires swarmd to exit successfully.
func (h *shellHost) awaitExit() {
	h.t.Helper()
	select {
	case err := <-h.exited:
		if err != nil {
			h.t.Fatalf("swarmd on %s: %v", h.Name, err)
		}
	case <-time.After(90 * time.Second):
		h.t.Fatalf("swarmd on %s did not exit", h.Name)
	}
}

// createConfig makes one write to the Docker API at socket, faster than the CLI can.
func (h *shellHost) createConfig(socket, name string) error {
	client := http.Client{Timeout: time.Minute, Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", fmt.Sprintf("/proc/%d/root%s", h.host.Process.Pid, socket))
		},
	}}
	r, err := client.Post("http://docker/v1.41/configs/create", "application/json", strings.NewReader(`{"Name":"`+name+`","Data":"eA=="}`))
	if err != nil {
		return err
	}
	defer r.Body.Close()
	if r.StatusCode != http.StatusCreated {
		return fmt.Errorf("create config %s: %s", name, r.Status)
	}
	return nil
}

// writeDuring creates configs through Skep while f runs, and logs the longest pause. It returns
// a pattern for the name of each acknowledged one.
func (h *shellHost) writeDuring(f func()) (written []string) {
	var writer sync.WaitGroup
	defer writer.Wait()
	ctx, stop := context.WithCancel(h.t.Context())
	defer stop()
	writer.Go(func() {
		last, pause := time.Now(), time.Duration(0)
		for i := 0; ctx.Err() == nil; i++ {
			if name := fmt.Sprint("write", i); h.createConfig("/run/skep/docker.sock", name) == nil {
				written, pause, last = append(written, " "+name+" "), max(pause, time.Since(last)), time.Now()
			}
			<-time.After(200 * time.Millisecond)
		}
		h.t.Logf("%d writes, at most %v apart", len(written), max(pause, time.Since(last)))
	})
	f()
	stop()
	writer.Wait()
	return written
}

// documented returns the commands below a heading of docs/migrating.md.
func documented(heading string) []string {
	_, section, _ := strings.Cut(string(must(os.ReadFile("../../docs/migrating.md"))), " "+heading+"\n")
	return strings.Split(strings.TrimSpace(strings.Split(section, "```")[1]), "\n")
}
