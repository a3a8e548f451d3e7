package engines

import (
	"archive/tar"
	"bytes"
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"skep/gossip"
	"skep/internal/testing/script"
)

// image is the test image. Its registry does not exist, so pulls fail fast and the local copy is used.
const image = "localhost:1/peer:1"

// apart is the environment variable that marks the re-executed test process.
const apart = "SKEP_ENGINES_APART"

func TestMain(m *testing.M) {
	if err := Check(); err != nil {
		fmt.Fprintln(os.Stderr, "make test-engines:", err)
		os.Exit(1)
	}
	if os.Getenv(apart) == "" {
		os.Exit(runApart())
	}
	m.Run()
}

// runApart re-executes the tests in a temporary network namespace. It also restores SIGINT, which a
// shell ignores in background jobs, and with which scripts stop their programs.
func runApart() int {
	c := exec.Command("env", append([]string{"--default-signal=INT", "unshare", "--net", "--", must(os.Executable())}, os.Args[1:]...)...)
	c.Env = append(os.Environ(), apart+"=1")
	c.Stdin, c.Stdout, c.Stderr = os.Stdin, os.Stdout, os.Stderr
	c.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
	if err := c.Run(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// binaries returns the directory of Skep's binaries.
func binaries(t *testing.T) string {
	t.Helper()
	bin := must(filepath.Abs(cmp.Or(os.Getenv("SKEP_BIN"), "../../bin")))
	if _, err := os.Stat(filepath.Join(bin, "swarmd")); err != nil {
		t.Fatalf("%v: run `make test-engines` at the root, which builds it first", err)
	}
	return bin
}

// TestScripts runs the scripts in parallel, starting them in name order.
func TestScripts(t *testing.T) {
	testscript.Run(t, params(t, must(filepath.Glob("testdata/script/*.txtar"))))
}

// params gives each script its own engines, because an engine can be in only one swarm.
func params(t *testing.T, paths []string) testscript.Params {
	return paramsWithEngines(t, paths, 2)
}

func paramsWithEngines(t *testing.T, paths []string, n int) testscript.Params {
	bin, own := binaries(t), pairs{t: t, size: n}
	return testscript.Params{
		Files: paths, RequireExplicitExec: true,
		Setup: func(env *testscript.Env) error {
			engines, err := own.take()
			if err != nil {
				return err
			}
			env.Values[pair{}] = engines
			script := env.T().(testing.TB)
			// Not env.Defer: after a failure the script's manager would still run.
			script.Cleanup(func() { own.give(script, engines) })
			return setup(env, bin, engines)
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"until": script.Until, "exits": script.Exits, "capture": script.Capture, "signal": script.Signal,
			"engine": engine, "load-database": loadDatabase,
		},
		Condition: func(name string) (bool, error) {
			if name != "esp" {
				return false, fmt.Errorf("unknown condition %s", name)
			}
			return gossip.CheckEncryption() == nil, nil
		},
	}
}

// pair is the testscript value key for a script's engines.
type pair struct{}

// pairs is a pool of engine groups, each on its own network.
type pairs struct {
	t    *testing.T
	size int // engines per script

	mu     sync.Mutex
	opened Lab
	free   [][]*Engine
}

// take returns an idle group, starting one if necessary.
func (p *pairs) take() ([]*Engine, error) {
	p.mu.Lock()
	if n := len(p.free) - 1; n >= 0 {
		defer p.mu.Unlock()
		engines := p.free[n]
		p.free = p.free[:n]
		return engines, nil
	}
	lab := p.opened
	p.opened++
	p.mu.Unlock()
	return start(p.t, lab, p.size)
}

// give makes a script's engines leave their swarm and returns them to the pool. A failed script's
// engines are not reused.
func (p *pairs) give(script testing.TB, engines []*Engine) {
	if script.Failed() {
		script.Logf("the logs of its engines are in %s", filepath.Dir(engines[0].dir))
		return
	}
	for _, e := range engines {
		if err := e.Leave(); err != nil {
			script.Error(err)
			return
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.free = append(p.free, engines)
}

// start starts n engines on a new network and loads the image. Test cleanup stops them.
// bins selects the Docker versions of the first engines.
func start(t *testing.T, lab Lab, n int, bins ...string) ([]*Engine, error) {
	bins = append(bins, make([]string, n)...)
	if err := lab.Open(); err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "skep-engines") //nolint:usetesting // kept after a failure, and sockets need a short path
	if err != nil {
		return nil, err
	}
	var engines []*Engine
	t.Cleanup(func() {
		for _, e := range engines {
			if err := e.Kill(); err != nil {
				t.Error(err)
			}
		}
		if err := lab.Close(); err != nil {
			t.Error(err)
		}
		if t.Failed() {
			return
		}
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	for i := range n {
		e, err := lab.NewEngine(dir, bins[i], i+1)
		if e != nil {
			engines = append(engines, e)
		}
		if err != nil {
			return nil, err
		}
	}
	layer, err := build(filepath.Join(dir, "peer"))
	if err != nil {
		return nil, err
	}
	for _, e := range engines {
		if err := e.Await(); err != nil {
			return nil, err
		}
		if _, err := e.Docker(bytes.NewReader(layer), "import", "--change", `ENTRYPOINT ["/peer"]`, "-", image); err != nil {
			return nil, err
		}
	}
	return engines, nil
}

// build compiles peer and returns an image layer that contains it.
func build(path string) ([]byte, error) {
	c := exec.Command("go", "build", "-o", path, "./peer")
	c.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := c.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("build peer: %w\n%s", err, out)
	}
	program, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var layer bytes.Buffer
	w := tar.NewWriter(&layer)
	for _, name := range []string{"peer", "bin/sh"} { // a copy: an import may lose links
		if err := w.WriteHeader(&tar.Header{Name: name, Mode: 0o755, Size: int64(len(program))}); err != nil {
			return nil, err
		}
		if _, err := w.Write(program); err != nil {
			return nil, err
		}
	}
	return layer.Bytes(), w.Close()
}

// setup adds Skep's binaries and the per-engine commands to a script's environment.
func setup(env *testscript.Env, bin string, engines []*Engine) error {
	own := filepath.Join(env.WorkDir, ".bin")
	if err := os.Mkdir(own, 0o755); err != nil {
		return err
	}
	for _, e := range engines {
		call := fmt.Sprintf("#!/bin/sh\nexec docker --host unix://%s \"$@\"\n", e.Socket)
		if err := os.WriteFile(filepath.Join(own, "docker-"+strconv.Itoa(e.number)), []byte(call), 0o755); err != nil {
			return err
		}
		// on-N runs a program with the network and hostname of engine N.
		enter := fmt.Sprintf("#!/bin/sh\nexec nsenter --target \"$(cat %s)\" --net --uts \"$@\"\n", e.hostPIDFile())
		if err := os.WriteFile(filepath.Join(own, "on-"+strconv.Itoa(e.number)), []byte(enter), 0o755); err != nil {
			return err
		}
		env.Setenv("LOG"+strconv.Itoa(e.number), e.log())
		env.Setenv("SOCKET"+strconv.Itoa(e.number), e.Socket)
		env.Setenv("ADDRESS"+strconv.Itoa(e.number), e.Addr)
	}
	if err := os.Symlink(filepath.Join(filepath.Dir(engines[0].dir), "peer"), filepath.Join(own, "peer")); err != nil {
		return err
	}
	env.Setenv("PATH", strings.Join([]string{own, bin, os.Getenv("PATH")}, string(os.PathListSeparator)))
	env.Setenv("HOME", env.WorkDir)
	env.Setenv("SWARM_SOCKET", "")
	manager := engines[0].lab.Manager()
	env.Setenv("HOST", manager)
	env.Setenv("MANAGER", manager+":2377")
	env.Setenv("IMAGE", image)
	env.Setenv("REGISTRY", manager+":5000")
	return nil
}

// engine implements "engine kill|start|restart|stop|continue N".
func engine(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: engine kill|start|restart|stop|continue N")
	}
	n, err := strconv.Atoi(args[1])
	ts.Check(err)
	e := ts.Value(pair{}).([]*Engine)[n-1]
	switch args[0] {
	case "kill":
		ts.Check(e.Kill())
	case "start":
		ts.Check(e.Start())
		ts.Check(e.Await())
	case "restart":
		ts.Check(e.Restart())
	case "stop":
		ts.Check(e.signal(syscall.SIGSTOP))
	case "continue":
		ts.Check(e.signal(syscall.SIGCONT))
	default:
		ts.Fatalf("an engine cannot be told to %s", args[0])
	}
}
