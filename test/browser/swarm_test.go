package browser

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// patience limits each wait. It is long enough for a heavily loaded machine.
const patience = 90 * time.Second

// manager is one swarmd process.
type manager struct {
	t                   *testing.T
	name, dir, addr, ui string
	process             *exec.Cmd
}

// startSwarm starts three managers. The first one initializes the swarm and leads it.
func startSwarm(t *testing.T) []*manager {
	var managers []*manager
	for i, name := range []string{"alder", "birch", "cedar"} {
		m := newManager(t, name)
		if i == 0 {
			m.start()
		} else {
			m.start("--join-addr", managers[0].addr, "--join-token", managers[0].ctl("cluster", "join-token", "-q", "manager"))
		}
		managers = append(managers, m)
		eventually(t, name+" votes", func() bool { return m.health().Voters == i+1 })
	}
	return managers
}

// newManager prepares a swarmd without starting it. It becomes a worker if it joins with a worker's token.
func newManager(t *testing.T, name string) *manager {
	// Socket paths are limited to 108 bytes, which t.TempDir can exceed.
	dir, err := os.MkdirTemp("", "skep-ui") //nolint:usetesting // see above
	if err != nil {
		t.Fatal(err)
	}
	host := ownLoopbackHost()
	m := &manager{t: t, name: name, dir: dir, addr: host + ":14242", ui: host + ":18420"}
	t.Cleanup(func() {
		m.stop(syscall.SIGTERM)
		if log, _ := os.ReadFile(filepath.Join(dir, "log")); t.Failed() {
			t.Logf("log of %s:\n%s", name, log[max(len(log)-3000, 0):])
		}
		os.RemoveAll(dir)
	})
	return m
}

// ownLoopbackHost returns a random loopback address. The kernel never picks a port below its ephemeral
// range, so such a port on this address stays free while a manager restarts.
func ownLoopbackHost() string {
	return fmt.Sprintf("127.%d.%d.%d", 1+rand.N(254), rand.N(256), 1+rand.N(254))
}

func binary(name string) string {
	return filepath.Join(cmp.Or(os.Getenv("SKEP_BIN"), "../../bin"), name)
}

func (m *manager) start(flags ...string) {
	log, err := os.OpenFile(filepath.Join(m.dir, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		m.t.Fatal(err)
	}
	defer log.Close()
	m.process = exec.Command(binary("swarmd"), append([]string{
		"--hostname", m.name, "--state-dir", filepath.Join(m.dir, "state"), "--listen-control-api", filepath.Join(m.dir, "sock"),
		"--listen-remote-api", m.addr, "--listen-ui", m.ui, "--plugin-dir", m.dir, "--gossip", "off", "--stop-tasks",
	}, flags...)...)
	m.process.Stdout, m.process.Stderr = log, log
	if err := m.process.Start(); err != nil {
		m.t.Fatal(err)
	}
}

// stop signals swarmd and waits for it to exit. Its tasks survive SIGKILL.
func (m *manager) stop(signal syscall.Signal) {
	if m.process != nil && m.process.Process != nil {
		m.process.Process.Signal(signal)
		m.process.Process.Signal(syscall.SIGCONT) // a failed test may have left it frozen
		m.process.Wait()
		m.process = nil
	}
}

func (m *manager) command(args ...string) *exec.Cmd {
	return exec.Command(binary("swarmctl"), append([]string{"--socket", filepath.Join(m.dir, "sock")}, args...)...)
}

// ctl runs swarmctl and returns its standard output.
func (m *manager) ctl(args ...string) string {
	m.t.Helper()
	var stderr strings.Builder
	c := m.command(args...)
	c.Stderr = &stderr
	out, err := c.Output()
	if err != nil {
		m.t.Fatalf("swarmctl %q: %v\n%s", args, err, &stderr)
	}
	return strings.TrimSpace(string(out))
}

// refuses reports whether the dashboard of m answers a token with 401.
func (m *manager) refuses(token string) bool {
	request, err := http.NewRequestWithContext(m.t.Context(), http.MethodGet, "http://"+m.ui+"/data/nodes", nil)
	if err != nil {
		m.t.Fatal(err)
	}
	request.Header.Set("Authorization", "Bearer "+token)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		m.t.Fatal(err)
	}
	defer response.Body.Close()
	return response.StatusCode == http.StatusUnauthorized
}

type health struct {
	Voters   int
	Managers []struct {
		Hostname string
		Leader   bool
	}
}

// health returns the health report, or the zero value if there is none.
func (m *manager) health() (h health) {
	out, _ := m.command("cluster", "health", "-o", "json").Output()
	json.Unmarshal(out, &h)
	return h
}

func (h health) leader() string {
	for _, m := range h.Managers {
		if m.Leader {
			return m.Hostname
		}
	}
	return ""
}

func eventually(t *testing.T, what string, done func() bool) {
	t.Helper()
	for deadline := time.After(patience); !done(); {
		select {
		case <-deadline:
			t.Fatalf("timed out waiting until %s", what)
		case <-time.After(100 * time.Millisecond):
		}
	}
}
