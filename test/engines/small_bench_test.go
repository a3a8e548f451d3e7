package engines

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

const (
	smallReplicas = 2
	// smallPoll is long so that polling takes no CPU from the containers. Times come from events.
	smallPoll = 250 * time.Millisecond
)

// smallSwarm is a swarm in which every host is a manager.
type smallSwarm struct {
	*dockerSwarm
	swarmds  []int // process IDs; none in a stock swarm
	services int
	stack    string
	version  int
}

// comparison is a stock swarm and a Skep swarm of the same size.
type comparison struct{ stock, skep *smallSwarm }

// TestSmallNumbers compares small swarms of real containers with stock ones. docs/reference/performance.md has
// the method.
func TestSmallNumbers(t *testing.T) {
	if os.Getenv("SKEP_NUMBERS") == "" {
		t.Skip("make bench-small runs it; use an idle machine")
	}
	setting := func(name, otherwise string) string { return cmp.Or(os.Getenv(name), otherwise) }
	services := must(strconv.Atoi(setting("BENCH_SERVICES", "10")))
	deploys := must(strconv.Atoi(setting("BENCH_ROUNDS", "3")))
	idle := must(time.ParseDuration(setting("BENCH_IDLE", "1m")))

	var all []comparison
	for size := range strings.FieldsSeq(setting("BENCH_MANAGERS", "1 3")) {
		managers := must(strconv.Atoi(size))
		c := comparison{
			stock: &smallSwarm{dockerSwarm: &dockerSwarm{t: t, hosts: must(startLab(t, nil, managers))}, services: services},
			skep:  &smallSwarm{dockerSwarm: &dockerSwarm{t: t, hosts: must(startLab(t, nil, managers))}, services: services},
		}
		c.stock.formStock()
		c.skep.formSkep()
		if len(all) == 0 {
			fmt.Printf("Docker %s; %d containers in %d services\n",
				must(c.stock.docker("version", "--format", "{{.Server.Version}}")), services*smallReplicas, services)
		}
		c.compare("deploy", deploys, (*smallSwarm).deployNew)
		c.compare("rolling update", 1, (*smallSwarm).deploy)
		all = append(all, c)
	}
	reportIdle(all, idle)
	for _, c := range all {
		c.compare("manager restart", 1, (*smallSwarm).restart)
	}
}

// compare prints the median times of interleaved rounds, and the median and range of their ratios.
func (c comparison) compare(what string, rounds int, measure func(*smallSwarm) time.Duration) {
	var theirs, ours []time.Duration
	var ratios []float64
	for i := range rounds {
		theirs, ours = append(theirs, measure(c.stock)), append(ours, measure(c.skep))
		ratios = append(ratios, ours[i].Seconds()/theirs[i].Seconds())
	}
	slices.Sort(ratios)
	fmt.Printf("managers=%d  %-16s Skep %6.2f s  Docker %6.2f s  ratio %.2f (%.2f to %.2f, n=%d)\n",
		len(c.skep.hosts), what, middle(ours).Seconds(), middle(theirs).Seconds(),
		ratios[rounds/2], ratios[0], ratios[rounds-1], rounds)
}

func (s *smallSwarm) formStock() {
	s.socket = s.hosts[0].Socket
	must(s.docker("swarm", "init", "--default-addr-pool", "10.0.0.0/8"))
	token := must(s.docker("swarm", "join-token", "--quiet", "manager"))
	for _, e := range s.hosts[1:] {
		must(e.Docker(nil, "swarm", "join", "--token", token, s.hosts[0].Addr+":2377"))
	}
	s.awaitManagers()
}

func (s *smallSwarm) formSkep() {
	s.socket = filepath.Join(s.hosts[0].dir, "api.sock")
	s.swarmd = s.startSwarmd(s.hosts[0])
	s.swarmds = []int{s.swarmd.Process.Pid}
	s.await("true", "node", "inspect", "self", "--format", "{{.ManagerStatus.Leader}}")
	token := must(s.docker("swarm", "join-token", "--quiet", "manager"))
	for _, e := range s.hosts[1:] {
		joined := s.startSwarmd(e, "--join-addr", s.hosts[0].Addr+":2377", "--join-token", token)
		s.swarmds = append(s.swarmds, joined.Process.Pid)
	}
	s.awaitManagers()
}

// awaitManagers waits until every host is a manager that can run containers.
func (s *smallSwarm) awaitManagers() {
	const format = `{{.Status}} {{.Availability}}{{if .ManagerStatus}} manager{{end}}{{if .EngineVersion}} engine{{end}}`
	want := strings.Repeat("Ready Active manager engine\n", len(s.hosts))
	s.await(strings.TrimSpace(want), "node", "ls", "--format", format)
}

// deployNew removes the last stack and deploys one with a new name, and so with a new network.
func (s *smallSwarm) deployNew() time.Duration {
	if s.stack != "" {
		s.remove()
	}
	s.stack = fmt.Sprint("stack", s.version)
	return s.deploy()
}

// remove removes the stack and waits for its containers, whose teardown would slow the next round.
func (s *smallSwarm) remove() {
	must(s.docker("stack", "rm", s.stack))
	s.poll("the removal of the stack", func() bool { return s.containers("--all") == 0 })
}

// deploy deploys a new version of every service and returns the time until the last container started.
func (s *smallSwarm) deploy() time.Duration {
	s.version++
	label := fmt.Sprint("version=", s.version)
	text := []byte("version: '3.8'\nservices:\n")
	for i := range s.services {
		text = fmt.Appendf(text, "  app%d: {image: %q, labels: [%s], deploy: {replicas: %d}}\n",
			i, image, label, smallReplicas)
	}
	file := filepath.Join(s.t.TempDir(), "stack.yml")
	must(file, os.WriteFile(file, text, 0o600))

	began := time.Now()
	must(s.docker("stack", "deploy", "--resolve-image", "never", "-c", file, s.stack))
	s.awaitRunning(began)
	if got, want := s.containers("--filter", "label="+label), s.services*smallReplicas; got != want {
		s.t.Fatalf("%d containers with %s run, want %d", got, label, want)
	}
	return s.lastStart(began).Sub(began)
}

// restart restarts the first manager's daemon, and returns the time until it accepts a write and all
// containers run. Restarting a stock manager restarts its dockerd, which stops the containers.
func (s *smallSwarm) restart() time.Duration {
	began := time.Now()
	if s.swarmd == nil {
		must(s, s.hosts[0].Restart())
	} else {
		must(s, s.swarmd.Process.Signal(syscall.SIGTERM))
		must(s, s.swarmd.Wait())
		s.swarmd = s.startSwarmd(s.hosts[0])
	}
	must(s, eventually(time.Minute, func() error {
		_, err := s.docker("node", "update", "--label-add", "restarted=true", s.hosts[0].Name)
		return err
	}))
	writable := time.Since(began)
	s.poll("all containers", func() bool { return s.containers() == s.services*smallReplicas })
	return max(writable, s.lastStart(began).Sub(began))
}

// awaitRunning waits until every replica has a running task that was created after since.
func (s *smallSwarm) awaitRunning(since time.Time) {
	s.poll("all tasks", func() bool {
		var body strings.Builder
		must(s.request(http.MethodGet, "/tasks", "", &body))
		var tasks []struct {
			CreatedAt time.Time
			Status    struct{ State string }
		}
		must(s, json.Unmarshal([]byte(body.String()), &tasks))
		running := 0
		for _, task := range tasks {
			if task.Status.State == "running" && task.CreatedAt.After(since) {
				running++
			}
		}
		return running == s.services*smallReplicas
	})
}

func (s *smallSwarm) poll(what string, done func() bool) {
	for deadline := time.Now().Add(3 * time.Minute); !done(); time.Sleep(smallPoll) {
		if time.Now().After(deadline) {
			s.t.Fatalf("timed out waiting for %s on %s", what, s.socket)
		}
	}
}

// containers counts the containers that docker ps lists on all hosts.
func (s *smallSwarm) containers(flags ...string) (n int) {
	for _, e := range s.hosts {
		n += len(strings.Fields(must(e.Docker(nil, append([]string{"ps", "--quiet"}, flags...)...))))
	}
	return n
}

// lastStart returns when an engine last started a container, or since if none has after that.
func (s *smallSwarm) lastStart(since time.Time) time.Time {
	last := since.UnixNano()
	for _, e := range s.hosts {
		events := must(e.Docker(nil, "events", "--filter", "event=start", "--format", "{{.TimeNano}}",
			"--since", since.Format(time.RFC3339Nano), "--until", time.Now().Format(time.RFC3339Nano)))
		for at := range strings.FieldsSeq(events) {
			last = max(last, must(strconv.ParseInt(at, 10, 64)))
		}
	}
	return time.Unix(0, last)
}
