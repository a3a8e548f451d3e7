package engines

import (
	"fmt"
	"iter"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

const differentialDir = "testdata/differential"

// TestDifferential runs the same steps against a stock swarm and Skep and compares the results.
// Each line of a *.steps file is one step:
//
//	ok COMMAND                a shell command that succeeds on Docker; its output is compared
//	fail PHRASE :: COMMAND    one that fails with PHRASE; the HTTP error codes are compared
//	wait COMMAND              repeated until it succeeds
//	http METHOD PATH [BODY]   a raw request; the status and a successful body are compared
//	pair-worker               adds swarmd to Skep's second host
//	restart-manager           kills and restarts the manager
//
// A step prefixed with "26+ " is skipped on older engines, and one with "28- " on newer ones.
// differences.txt lists the accepted differences.
func TestDifferential(t *testing.T) {
	t.Parallel()
	stockSwarm, skepSwarm := startSwarms(t, 2)
	stock, skep := newShell(t, stockSwarm), newShell(t, skepSwarm)
	major, minor := engineVersion()
	accepted := readDifferences(major, minor)
	for step := range allSteps() {
		step, modern := strings.CutPrefix(step, "26+ ")
		step, legacy := strings.CutPrefix(step, "28- ")
		if modern && major < 26 || legacy && major > 28 {
			continue
		}
		var want, got result
		var both sync.WaitGroup
		both.Go(func() { want = stock.run(step) })
		both.Go(func() { got = skep.run(step) })
		both.Wait()
		if want.err != nil || got.err != nil {
			t.Fatalf("%s\nDocker: %v\nSkep: %v", step, want.err, got.err)
		}
		if want.unexpected {
			t.Errorf("%s\nDocker does not behave as the step says: %s", step, want.stderr)
		}
		if diff := accepted.filter(step, diffLines(want.lines, got.lines)); len(diff) > 0 {
			t.Errorf("%s (-Docker +Skep)\n%s\n%s%s", step, strings.Join(diff, "\n"), want.stderr, got.stderr)
		}
	}
	for _, d := range accepted {
		if !d.seen {
			t.Errorf("differences.txt lists a difference that did not occur: %s :: %s", d.step, d.line)
		}
	}
}

func TestDifferentialCoversEverySubcommand(t *testing.T) {
	t.Parallel()
	steps := slices.Collect(allSteps())
	for _, group := range []string{"service", "stack", "node", "secret", "config", "network", "swarm"} {
		help := must(exec.Command("docker", "--host", "unix://"+filepath.Join(t.TempDir(), "none"), group, "--help").Output())
		commands := regexp.MustCompile(`(?m)^  ([a-z][a-z-]+) +[A-Z]`).FindAllSubmatch(help, -1)
		if len(commands) == 0 {
			t.Errorf("no subcommands in:\n%s", help)
		}
		for _, m := range commands {
			command := group + " " + string(m[1])
			if command == "stack config" { // sends no request
				continue
			}
			for _, verb := range []string{"ok", "fail"} {
				if !slices.ContainsFunc(steps, regexp.MustCompile("^(28- )?"+verb+" .* "+command+"( |$)").MatchString) {
					t.Errorf("no %q step for docker %s", verb, command)
				}
			}
		}
	}
}

func allSteps() iter.Seq[string] {
	return fileLines(must(filepath.Glob(differentialDir + "/*.steps"))...)
}

// fileLines yields the lines that are neither blank nor comments.
func fileLines(paths ...string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, path := range paths {
			for line := range strings.SplitSeq(string(must(os.ReadFile(path))), "\n") {
				if line != "" && line[0] != '#' && !yield(line) {
					return
				}
			}
		}
	}
}

// shell runs steps against one swarm. Commands reach it through a proxy that records error codes.
type shell struct {
	*dockerSwarm
	dir       string
	lastError atomic.Int64
}

func newShell(t *testing.T, target *dockerSwarm) *shell {
	s := &shell{dockerSwarm: target, dir: t.TempDir()}
	if err := os.CopyFS(s.dir, os.DirFS(differentialDir)); err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: &httputil.ReverseProxy{
		Transport: target,
		ErrorLog:  slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug),
		Rewrite:   func(p *httputil.ProxyRequest) { p.Out.URL.Scheme, p.Out.URL.Host = "http", "docker" },
		ModifyResponse: func(r *http.Response) error {
			if r.StatusCode >= http.StatusBadRequest {
				s.lastError.Store(int64(r.StatusCode))
			}
			return nil
		},
	}}
	go server.Serve(must(net.Listen("unix", s.dir+"/proxy.sock")))
	t.Cleanup(func() { server.Close() })
	return s
}

type result struct {
	lines      []string // what is compared
	stderr     string
	unexpected bool  // the outcome contradicts the step
	err        error // the step could not be carried out
}

func (s *shell) run(step string) result {
	switch verb, rest, _ := strings.Cut(step, " "); verb {
	case "ok":
		stdout, stderr, ok := s.command(rest)
		return result{lines: append(normalize(stdout), fmt.Sprint("succeeded ", ok)), stderr: stderr, unexpected: !ok}
	case "fail":
		phrase, command, _ := strings.Cut(rest, " :: ")
		s.lastError.Store(0)
		_, stderr, ok := s.command(command)
		found := strings.Contains(strings.ToLower(stderr), strings.ToLower(phrase))
		lines := []string{fmt.Sprint("succeeded ", ok), fmt.Sprint("phrase ", found), fmt.Sprint("status ", s.lastError.Load())}
		return result{lines: lines, stderr: stderr, unexpected: ok || !found}
	case "wait":
		return result{err: eventually(90*time.Second, func() error {
			if stdout, stderr, ok := s.command(rest); !ok {
				return fmt.Errorf("the command still fails: %s%s", stdout, stderr)
			}
			return nil
		})}
	case "http":
		var body strings.Builder
		parts := strings.SplitN(rest+" ", " ", 3)
		code, err := s.request(parts[0], parts[1], parts[2], &body)
		if code >= http.StatusBadRequest {
			return result{lines: []string{fmt.Sprint("status ", code)}, stderr: body.String(), err: err}
		}
		return result{lines: append(normalize(body.String()), fmt.Sprint("status ", code)), err: err}
	case "pair-worker":
		token, err := s.docker("swarm", "join-token", "-q", "worker")
		if s.swarmd != nil && err == nil {
			s.startSwarmd(s.hosts[1], "--join-addr", s.hosts[0].Addr+":2377", "--join-token", token)
		}
		return result{err: err}
	case "restart-manager":
		if s.swarmd == nil {
			return result{err: s.hosts[0].Restart()}
		}
		killProcess(s.swarmd)
		s.swarmd = s.startSwarmd(s.hosts[0])
		return result{}
	default:
		return result{err: fmt.Errorf("unknown step %q", verb)}
	}
}

func (s *shell) command(line string) (stdout, stderr string, ok bool) {
	var out, errOut strings.Builder
	c := exec.Command("timeout", "120", "bash", "-e", "-o", "pipefail", "-c", line)
	c.Dir, c.Stdout, c.Stderr = s.dir, &out, &errOut
	c.Env = []string{
		"PATH=" + os.Getenv("PATH"), "HOME=" + s.dir, "IMAGE=" + image, "DOCKER_HOST=unix://" + s.dir + "/proxy.sock",
		"WORKER=unix://" + s.hosts[1].Socket, "MANAGER=" + s.hosts[0].Addr + ":2377", "STATE=" + s.hosts[0].dir,
	}
	err := c.Run()
	return out.String(), errOut.String(), err == nil
}
