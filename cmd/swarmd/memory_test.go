package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"skep/api"
	"skep/client"
	"skep/internal/testing/testhost"
)

func TestManagerFitsInCgroup(t *testing.T) {
	swarmd := os.Getenv("SKEP_MEMORY_SWARMD")
	if swarmd == "" {
		t.Skip("make test-memory runs it")
	}
	cgroup, dir := newMemoryCgroup(t, 256_000_000), t.TempDir()
	var pending uint64
	// The replica added after each restart shows that the control loops have
	// loaded the state and that the manager accepts writes.
	for i, run := range []struct {
		add  uint64
		stop syscall.Signal
	}{{100_000, syscall.SIGKILL}, {1, syscall.SIGTERM}, {1, syscall.SIGTERM}} {
		m := startLimitedManager(t, swarmd, cgroup, dir)
		m.waitFor("the control API", func() bool {
			_, err := m.control.ListServices(m.running, &api.ListServicesRequest{})
			return err == nil
		})
		m.createUnschedulableService(fmt.Sprint("service", i), run.add)
		pending += run.add
		want := fmt.Sprintf(`swarm_manager_tasks_total{state="pending"} %d`, pending)
		m.waitFor(want, func() bool { return strings.Contains(m.metrics(), want+"\n") })
		m.stop(run.stop)
	}
}

// newMemoryCgroup returns a cgroup that inherits the limit from its parent, as a
// service in a limited systemd slice does. Swap is disabled.
func newMemoryCgroup(t *testing.T, limit int) string {
	t.Helper()
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		t.Fatal(err)
	}
	root, limitFile, swapFile := "/sys/fs/cgroup", "memory.max", "memory.swap.max"
	if v1 := regexp.MustCompile(`:memory:(.*)`).FindSubmatch(own); v1 != nil {
		root, limitFile, swapFile = root+"/memory"+string(v1[1]), "memory.limit_in_bytes", "memory.swappiness"
	}
	mkdir := func(parent string) string {
		dir, err := os.MkdirTemp(parent, "skep-test-") //nolint:usetesting // must be in the cgroup file system
		if err != nil {
			t.Fatalf("create a cgroup (needs root): %v", err)
		}
		t.Cleanup(func() {
			if err := os.Remove(dir); err != nil {
				t.Error(err)
			}
		})
		return dir
	}
	parent := mkdir(root)
	if err := os.WriteFile(filepath.Join(parent, limitFile), []byte(strconv.Itoa(limit)), 0); err != nil {
		t.Fatal(err)
	}
	swapFile = filepath.Join(parent, swapFile)
	if _, err := os.Stat(swapFile); !errors.Is(err, fs.ErrNotExist) { // absent on kernels without swap
		if err := os.WriteFile(swapFile, []byte("0"), 0); err != nil {
			t.Fatal(err)
		}
	}
	return mkdir(parent)
}

// limitedManager is a swarmd process in a memory cgroup.
type limitedManager struct {
	t           *testing.T
	cmd         *exec.Cmd
	running     context.Context // done once the process has exited
	control     api.ControlClient
	metricsAddr string
}

func startLimitedManager(t *testing.T, swarmd, cgroup, dir string) *limitedManager {
	t.Helper()
	socket, metricsAddr := filepath.Join(dir, "control.sock"), testhost.Addr(t)
	cmd := exec.CommandContext(t.Context(), "sh", "-c", `echo $$ > "$0/cgroup.procs" && exec "$@"`, cgroup,
		swarmd, "--state-dir", filepath.Join(dir, "state"), "--plugin-dir", filepath.Join(dir, "plugins"),
		"--listen-control-api", socket, "--listen-remote-api", "127.0.0.1:0", "--listen-metrics", metricsAddr,
		"--executor", "none", "--gossip", "off")
	cmd.Env = append(os.Environ(), "GOGC=", "GOMEMLIMIT=")
	cmd.Stderr = t.Output()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	running, exited := context.WithCancelCause(context.WithoutCancel(t.Context()))
	go func() { exited(cmd.Wait()) }()
	t.Cleanup(func() { <-running.Done() })
	conn, err := client.DialSocket(socket, client.Retry())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return &limitedManager{t, cmd, running, api.NewControlClient(conn), metricsAddr}
}

func (m *limitedManager) waitFor(what string, done func() bool) {
	m.t.Helper()
	ctx, cancel := context.WithTimeout(m.running, 3*time.Minute)
	defer cancel()
	for poll := time.Tick(200 * time.Millisecond); !done(); {
		select {
		case <-poll:
		case <-ctx.Done():
			m.t.Fatalf("waiting for %s: %v", what, context.Cause(ctx))
		}
	}
}

// metrics returns the metrics page, or "" if it is unavailable.
func (m *limitedManager) metrics() string {
	resp, err := http.Get("http://" + m.metricsAddr + "/metrics")
	if err != nil {
		return ""
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	return string(body)
}

func (m *limitedManager) createUnschedulableService(name string, replicas uint64) {
	m.t.Helper()
	_, err := m.control.CreateService(m.running, &api.CreateServiceRequest{Spec: &api.ServiceSpec{
		Annotations: &api.Annotations{Name: name},
		Mode:        &api.ServiceSpec_Replicated{Replicated: &api.ReplicatedService{Replicas: replicas}},
		Task: &api.TaskSpec{
			Runtime:   &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: "localhost:1/web"}},
			Placement: &api.Placement{Constraints: []string{"node.labels.zone==none"}},
		},
	}})
	if err != nil {
		m.t.Fatalf("create service: %v (swarmd exit: %v)", err, context.Cause(m.running))
	}
}

func (m *limitedManager) stop(sig syscall.Signal) {
	m.t.Helper()
	if err := m.cmd.Process.Signal(sig); err != nil {
		m.t.Fatal(err)
	}
	<-m.running.Done()
	state := m.cmd.ProcessState
	if sig == syscall.SIGTERM && !state.Success() {
		m.t.Fatalf("swarmd did not shut down cleanly: %v", state)
	}
	m.t.Logf("peak RSS %d MiB, CPU time %v", state.SysUsage().(*syscall.Rusage).Maxrss>>10, state.UserTime()+state.SystemTime())
}
