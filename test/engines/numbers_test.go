package engines

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// rounds is the number of interleaved measurements.
const rounds = 9

// TestNumbers compares join and container start times with stock Docker. Run it with make bench-engines.
func TestNumbers(t *testing.T) {
	if os.Getenv("SKEP_NUMBERS") == "" {
		t.Skip("make bench-engines runs it; use an idle machine")
	}
	bin := binaries(t)
	engines, err := start(t, 2)
	if err != nil {
		t.Fatal(err)
	}
	own, ours := newManagers(t, bin, engines[0])
	worker := engines[1]

	var joins [2][]time.Duration
	for range rounds {
		for i, m := range []manager{own, ours} {
			began := time.Now()
			must(worker.Docker(nil, "swarm", "join", "--token", m.token, m.addr))
			joins[i] = append(joins[i], time.Since(began))
			must(worker.Docker(nil, "swarm", "leave"))
		}
	}
	report("docker swarm join", middle(joins[1]), middle(joins[0]))

	must(worker.Docker(nil, "swarm", "join", "--token", ours.token, ours.addr))
	started := starts(t, worker)
	var takes [2][]time.Duration
	for i := range rounds {
		began := time.Now()
		must(worker.Docker(nil, "run", "--detach", "--name", fmt.Sprint("run", i), image))
		takes[0] = append(takes[0], started().Sub(began))
		began = time.Now()
		ours.ctl(t, "service", "create", fmt.Sprint("service", i), "--detach", "--image", image)
		takes[1] = append(takes[1], started().Sub(began))
	}
	report("service create", middle(takes[1]), middle(takes[0]))
}

func report(what string, skep, docker time.Duration) {
	fmt.Fprintf(os.Stderr, "%-18s Skep %d ms, Docker %d ms\n", what, skep.Milliseconds(), docker.Milliseconds())
}

func middle(all []time.Duration) time.Duration { return slices.Sorted(slices.Values(all))[len(all)/2] }

// manager is a swarm manager that engines can join.
type manager struct {
	addr, token string
	swarmctl    []string
}

// newManagers starts a stock swarm on engine and a Skep swarm.
func newManagers(t *testing.T, bin string, engine *Engine) (own, ours manager) {
	t.Helper()
	must(engine.Docker(nil, "swarm", "init", "--advertise-addr", engine.Addr))
	own = manager{addr: engine.Addr + ":2377", token: strings.TrimSpace(must(engine.Docker(nil, "swarm", "join-token", "--quiet", "worker")))}
	addr, dir := engine.lab.Manager()+":2377", t.TempDir()
	socket := filepath.Join(dir, "swarmd.sock")
	c := exec.Command(filepath.Join(bin, "swarmd"), "--state-dir", filepath.Join(dir, "state"), "--listen-control-api", socket, "--listen-remote-api", addr, "--executor", "none")
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = c.Process.Signal(os.Interrupt)
		_ = c.Wait()
	})
	ours = manager{addr: addr, swarmctl: []string{filepath.Join(bin, "swarmctl"), "--socket", socket}}
	if err := eventually(10*time.Second, func() error { return exec.Command(ours.swarmctl[0], append(ours.swarmctl[1:], "node", "ls")...).Run() }); err != nil {
		t.Fatal(err)
	}
	ours.token = strings.TrimSpace(ours.ctl(t, "cluster", "join-token", "--quiet", "worker"))
	return own, ours
}

func (m manager) ctl(t *testing.T, args ...string) string {
	t.Helper()
	out, err := exec.Command(m.swarmctl[0], append(slices.Clone(m.swarmctl[1:]), args...)...).Output()
	if err != nil {
		t.Fatalf("swarmctl %v: %v", args, err)
	}
	return string(out)
}

// starts returns a function that waits for the engine's next container start and returns its
// timestamp.
func starts(t *testing.T, e *Engine) func() time.Time {
	t.Helper()
	c := exec.Command("docker", "--host", "unix://"+e.Socket, "events", "--filter", "event=start", "--format", "{{.TimeNano}}")
	out, err := c.StdoutPipe()
	if err == nil {
		err = c.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = c.Process.Kill()
		_ = c.Wait()
	})
	lines := bufio.NewScanner(out)
	return func() time.Time {
		if !lines.Scan() {
			t.Fatalf("the engine tells of no container: %v", lines.Err())
		}
		at, err := strconv.ParseInt(lines.Text(), 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		return time.Unix(0, at)
	}
}
