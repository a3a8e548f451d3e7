package engines

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// dockerSwarm is a swarm that is driven through the Docker API. Its manager is on the first host,
// and is either the engine itself or a swarmd paired with it.
type dockerSwarm struct {
	t      *testing.T // owns the processes
	hosts  []*Engine
	socket string    // the manager's Docker API
	swarmd *exec.Cmd // nil in a stock swarm
}

// startSwarms starts a stock swarm and a Skep swarm with n hosts each. Only the managers are members.
func startSwarms(t *testing.T, n int) (stock, skep *dockerSwarm) {
	t.Helper()
	Admit(t, 2*n)
	endAfterHang(t)
	stock, skep = &dockerSwarm{t: t, hosts: must(startLab(t, nil, n))}, &dockerSwarm{t: t, hosts: must(startLab(t, nil, n))}
	stock.socket, skep.socket = stock.hosts[0].Socket, filepath.Join(skep.hosts[0].dir, "api.sock")
	must(stock.docker("swarm", "init", "--default-addr-pool", "10.0.0.0/8")) // CLI versions differ in their default
	skep.swarmd = skep.startSwarmd(skep.hosts[0])
	for _, s := range []*dockerSwarm{stock, skep} {
		s.await("ready true volume", "node", "inspect", "self", "--format",
			`{{.Status.State}} {{.ManagerStatus.Leader}} {{range .Description.Engine.Plugins}}{{if eq .Type "Volume"}}volume{{end}}{{end}}`)
	}
	return stock, skep
}

// startSwarmd pairs a swarmd with the engine e.
func (s *dockerSwarm) startSwarmd(e *Engine, flags ...string) *exec.Cmd {
	log := must(os.OpenFile(filepath.Join(e.dir, "swarmd.log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600))
	defer log.Close()
	c := exec.Command("nsenter", append([]string{
		"--target", strconv.Itoa(e.host.Process.Pid), "--net", "--uts", filepath.Join(binaries(s.t), "swarmd"),
		"--state-dir", "state", "--listen-control-api", "control.sock", "--listen-remote-api", e.Addr + ":2377",
		"--engine", e.Socket, "--listen-docker-api", "api.sock",
	}, flags...)...)
	c.Dir, c.Stderr, c.SysProcAttr = e.dir, log, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	c.Env = append(os.Environ(), e.Environment()...)
	must(c, c.Start())
	s.t.Cleanup(func() { killProcess(c) })
	return c
}

func killProcess(c *exec.Cmd) {
	c.Process.Kill()
	c.Wait()
}

func (s *dockerSwarm) docker(args ...string) (string, error) {
	out, err := (&Engine{Name: s.socket, Socket: s.socket}).Docker(nil, args...)
	return strings.TrimSpace(out), err
}

// await repeats a docker command until it prints want.
func (s *dockerSwarm) await(want string, args ...string) {
	s.t.Helper()
	if err := eventually(2*time.Minute, func() error {
		got, err := s.docker(args...)
		if err == nil && got != want {
			return fmt.Errorf("docker %v printed %q, want %q", args, got, want)
		}
		return err
	}); err != nil {
		s.t.Fatal(err)
	}
}

// RoundTrip sends a request to the manager on a new connection.
func (s *dockerSwarm) RoundTrip(r *http.Request) (*http.Response, error) {
	return (&http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", s.socket)
	}}).RoundTrip(r)
}

func (s *dockerSwarm) request(method, target, body string, response io.Writer) (code int, err error) {
	r := must(http.NewRequestWithContext(s.t.Context(), method, "http://docker"+target, strings.NewReader(body)))
	r.Header.Set("Content-Type", "application/json")
	resp, err := s.RoundTrip(r)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	_, err = io.Copy(response, resp.Body)
	return resp.StatusCode, err
}
