package engines

import (
	"cmp"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// TestDockerAPINumbers compares Skep with a stock manager. Both nodes are drained, so that tasks stay
// pending and no time goes into containers. BENCH_SERVICES overrides the number of services.
func TestDockerAPINumbers(t *testing.T) {
	if os.Getenv("SKEP_NUMBERS") == "" {
		t.Skip("make bench-docker-api runs it; use an idle machine")
	}
	const replicas = 10
	services := must(strconv.Atoi(cmp.Or(os.Getenv("BENCH_SERVICES"), "1000")))
	stock, skep := startSwarms(t, 1)
	swarms := []*dockerSwarm{stock, skep}
	for _, s := range swarms {
		must(s.docker("node", "update", "--availability", "drain", "engine1"))
	}
	fmt.Printf("Docker %s; medians of %d interleaved rounds\n", must(stock.docker("version", "--format", "{{.Server.Version}}")), rounds)
	compare := func(what string, measure func(*dockerSwarm) time.Duration) {
		var times [2][]time.Duration
		for range rounds {
			for i, s := range swarms {
				times[i] = append(times[i], measure(s))
			}
		}
		theirs, ours := middle(times[0]).Seconds(), middle(times[1]).Seconds()
		fmt.Printf("%-36s Docker %7.1f ms  Skep %7.1f ms  %.1fx\n", what, theirs*1000, ours*1000, theirs/ours)
	}

	stackSize, stacks := min(services, 50), 0
	file := writeStack(t, stackSize)
	compare(fmt.Sprintf("docker stack deploy, %d services", stackSize), func(s *dockerSwarm) time.Duration {
		stacks++
		name := fmt.Sprint("stack", stacks)
		elapsed := s.timeDocker("stack", "deploy", "--resolve-image", "never", "-c", file, name)
		s.awaitPending(stackSize)
		must(s.docker("stack", "rm", name))
		s.awaitPending(0)
		return elapsed
	})

	for _, s := range swarms {
		must(s.docker("network", "create", "-d", "overlay", "--subnet", "10.128.0.0/16", "back"))
		for i := range services {
			s.timeRequest(http.MethodPost, "/services/create", fmt.Sprintf(`{"Name":"app%d","Mode":{"Replicated":{"Replicas":%d}},
				"TaskTemplate":{"ContainerSpec":{"Image":%q,"Env":["APP=%[1]d"]},"Networks":[{"Target":"back"}]}}`, i, replicas, image))
		}
		s.awaitPending(services * replicas)
	}
	compare(fmt.Sprintf("docker service ls, %d services", services), func(s *dockerSwarm) time.Duration { return s.timeDocker("service", "ls") })
	compare("  its GET /services alone", func(s *dockerSwarm) time.Duration { return s.timeRequest(http.MethodGet, "/services?status=true", "") })
	compare(fmt.Sprintf("GET /tasks, %d tasks", services*replicas), func(s *dockerSwarm) time.Duration { return s.timeRequest(http.MethodGet, "/tasks", "") })
	fmt.Printf("%-36s Docker %d MiB  Skep %d MiB (swarmd) + %d MiB (its dockerd)\n", "peak resident memory",
		peakMiB(dockerdPID(stock.hosts[0])), peakMiB(skep.swarmd.Process.Pid), peakMiB(dockerdPID(skep.hosts[0])))
}

func writeStack(t *testing.T, services int) string {
	text := []byte("version: '3.8'\nservices:\n")
	for i := range services {
		text = fmt.Appendf(text, "  app%d: {image: %q, environment: [APP=%[1]d]}\n", i, image)
	}
	file := filepath.Join(t.TempDir(), "stack.yml")
	return must(file, os.WriteFile(file, text, 0o600))
}

func (s *dockerSwarm) timeDocker(args ...string) time.Duration {
	began := time.Now()
	must(s.docker(args...))
	return time.Since(began)
}

func (s *dockerSwarm) timeRequest(method, target, body string) time.Duration {
	began := time.Now()
	if code := must(s.request(method, target, body, io.Discard)); code >= http.StatusBadRequest {
		s.t.Fatalf("%s %s: status %d", method, target, code)
	}
	return time.Since(began)
}

// awaitPending waits until there are exactly n tasks and the scheduler has considered them all.
func (s *dockerSwarm) awaitPending(n int) {
	if err := eventually(3*time.Minute, func() error {
		var body strings.Builder
		must(s.request(http.MethodGet, "/tasks", "", &body))
		if all, explained := strings.Count(body.String(), `"ServiceID"`), strings.Count(body.String(), `"Err"`); all != n || explained != n {
			return fmt.Errorf("%d of %d tasks wait for a node, want %d", explained, all, n)
		}
		return nil
	}); err != nil {
		s.t.Fatal(err)
	}
}

// dockerdPID returns the process that listens on the engine's socket.
func dockerdPID(e *Engine) int {
	conn := must(net.DialUnix("unix", nil, &net.UnixAddr{Name: e.Socket}))
	defer conn.Close()
	file := must(conn.File())
	defer file.Close()
	return int(must(syscall.GetsockoptUcred(int(file.Fd()), syscall.SOL_SOCKET, syscall.SO_PEERCRED)).Pid)
}

func peakMiB(pid int) int64 { return numberAfter(fmt.Sprintf("/proc/%d/status", pid), "VmHWM:") >> 10 }
