package engines

import (
	"archive/tar"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/registry"
	"github.com/rogpeppe/go-internal/testscript"

	"skep/internal/testing/script"
	"skep/manager/gossip"
)

// image is the test image, which every engine has pulled.
const image = "localhost:1/peer:1"

// scriptLimit is how long a script may take, unless it begins with the command "deadline".
const scriptLimit = 15 * time.Minute

// hangLimit ends the test program if a test hangs. It is longer than the deadline of any script.
const hangLimit = 75 * time.Minute

func TestMain(m *testing.M) { os.Exit(Isolate(m.Run)) }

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

// TestScripts runs the scripts in which engines join a manager outside their hosts.
func TestScripts(t *testing.T) {
	t.Parallel()
	testscript.Run(t, params(t, must(filepath.Glob("testdata/script/*.txtar"))))
}

// params gives each script its own engines, because an engine can be in only one swarm.
func params(t *testing.T, paths []string) testscript.Params {
	return paramsWith(t, paths, usesNftables())
}

// paramsWith is params for a certain firewall backend.
func paramsWith(t *testing.T, paths []string, withNftables bool) testscript.Params {
	bin := binaries(t)
	scripts := map[string][]byte{}
	for _, path := range paths {
		scripts[strings.TrimSuffix(filepath.Base(path), ".txtar")] = must(os.ReadFile(path))
	}
	return testscript.Params{
		Files: paths, RequireExplicitExec: true,
		Setup: func(env *testscript.Env) error {
			name := strings.TrimPrefix(filepath.Base(env.WorkDir), "script-")
			settings := Settings{backendKey: nil}
			runsRelease := bytes.Contains(scripts[name], []byte("$RELEASE")) // up to 0.13.0, swarmd refuses nftables
			if withNftables && !isWithoutIPVS(env) && !runsRelease {
				settings[backendKey] = nftables
			}
			engines, err := startWith(env.T().(testing.TB), settings, enginesOf(scripts[name]))
			if err != nil {
				return err
			}
			env.Values[scriptEngines{}] = engines
			script.Limit(env, scriptLimit)
			env.T().(testing.TB).Cleanup(func() { endWireGuard(env.WorkDir) })
			return setup(env, bin, engines)
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"until": script.Until, "exits": script.Exits, "capture": script.Capture, "signal": script.Signal,
			"deadline": script.Deadline, "engine": engine, "load-database": loadDatabase, "load-postgres": loadPostgres,
			"load-postgres-versions": loadPostgresVersions, "load-rabbitmq": loadRabbitMQ, "load-mongodb": loadMongoDB,
		},
		Condition: func(name string) (bool, error) {
			switch name {
			case "esp":
				return gossip.CheckEncryption() == nil, nil
			case "wireguard":
				return kernelHasWireGuard(), nil
			case "ipvs":
				return hasIPVS(), nil
			case "docker25":
				return engineIsAtLeast(25, 0), nil
			case "docker29":
				return engineIsAtLeast(29, 0), nil
			case "docker29.10":
				return engineIsAtLeast(29, 10), nil
			case "nftables":
				return withNftables, nil
			}
			return false, fmt.Errorf("unknown condition %s", name)
		},
	}
}

// isWithoutIPVS reports whether a script is about virtual IPs that do not work. Its engines always use iptables.
func isWithoutIPVS(env *testscript.Env) bool { return strings.HasSuffix(env.WorkDir, "without_ipvs") }

// engineReference matches the ways in which a script names an engine. A swarmd.sh takes the number of its host.
var engineReference = regexp.MustCompile(`\b(?:docker-|on-|SOCKET|ADDRESS|LOG|engine|engine [a-z-]+ |load-postgres |swarmd\.sh )([1-9])\b`)

// enginesOf returns how many engines a script needs: the highest number that it names, and at least one.
func enginesOf(script []byte) int {
	highest := 1
	for _, match := range engineReference.FindAllSubmatch(script, -1) {
		highest = max(highest, must(strconv.Atoi(string(match[1]))))
	}
	return highest
}

// scriptEngines is the testscript value key for a script's engines.
type scriptEngines struct{}

// labsOpened numbers the networks of all tests, so that the tests can run in parallel.
var labsOpened atomic.Int64

// start starts all engines of a test, once [Admit] lets it. bins selects the Docker versions of the first engines.
func start(t testing.TB, n int, bins ...string) ([]*Engine, error) {
	return startWith(t, nil, n, bins...)
}

// startWith is start for engines whose settings differ from the defaults.
func startWith(t testing.TB, settings Settings, n int, bins ...string) ([]*Engine, error) {
	Admit(t, n)
	endAfterHang(t)
	return startLab(t, settings, n, bins...)
}

// endAfterHang replaces the -timeout of "go test", which would also count the time that tests wait for engines.
func endAfterHang(t testing.TB) {
	timer := time.AfterFunc(hangLimit, func() {
		debug.SetTraceback("all")
		panic(fmt.Sprintf("%s has not ended after %v", t.Name(), hangLimit))
	})
	t.Cleanup(func() { timer.Stop() })
}

// startLab starts n engines on a new network and loads the image. Test cleanup stops them.
func startLab(t testing.TB, settings Settings, n int, bins ...string) ([]*Engine, error) {
	bins = append(bins, make([]string, n)...)
	dir, err := os.MkdirTemp("", "skep-engines") //nolint:usetesting // kept after a failure, and sockets need a short path
	if err != nil {
		return nil, err
	}
	lab := NewLab(int((labsOpened.Add(1)-1)%maxLabs), dir)
	if err := lab.Open(); err != nil {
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
			t.Logf("the logs of the engines are in %s", dir)
			return
		}
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	for i := range n {
		e, err := lab.NewEngine(i+1, bins[i], settings)
		if e != nil {
			engines = append(engines, e)
		}
		if err != nil {
			return nil, err
		}
	}
	program, err := peerProgram()
	if err != nil {
		return nil, err
	}
	if err := writeProgram(filepath.Join(dir, "peer"), program); err != nil {
		return nil, err
	}
	layer, err := peerLayer(program)
	if err != nil {
		return nil, err
	}
	for _, e := range engines {
		if err := e.Await(); err != nil {
			return nil, err
		}
	}
	return engines, publishEverywhere(Image{Name: image, Layer: layer, Config: ImageConfig{Entrypoint: []string{"/peer"}}}, engines)
}

// sharedRegistry serves the managers and clients that run outside the hosts, in the network namespace of all tests.
var sharedRegistry = sync.OnceValues(func() (imageRegistry, error) {
	shared := newRegistry(registry.NewInMemoryBlobHandler())
	_, err := shared.serve(os.Getpid()) // until the process ends
	return shared, err
})

// sharedImages holds a function for each name, which adds that image to sharedRegistry once.
var sharedImages sync.Map

// publishEverywhere is [Publish] for an image that is the same in all tests, so that it can also be in sharedRegistry.
func publishEverywhere(image Image, engines []*Engine) error {
	shared, err := sharedRegistry()
	if err != nil {
		return err
	}
	share, _ := sharedImages.LoadOrStore(image.Name, sync.OnceValue(func() error { return shared.add(image) }))
	return errors.Join(share.(func() error)(), Publish(image, engines...))
}

// peerProgram compiles peer, once for all tests.
var peerProgram = sync.OnceValues(func() ([]byte, error) {
	dir, err := os.MkdirTemp("", "skep-peer")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	path := filepath.Join(dir, "peer")
	c := exec.Command("go", "build", "-ldflags=-s", "-o", path, "./peer")
	c.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := c.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("build peer: %w\n%s", err, out)
	}
	return os.ReadFile(path)
})

// peerLayer returns an image layer that contains the program.
func peerLayer(program []byte) ([]byte, error) {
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

// pushImage implements "push-image IMAGE [N…]", which pushes an image from engine 1, and has the engines N pull it.
const pushImage = `#!/bin/sh -e
image=$1
shift
docker-1 push --quiet "$image"
for n; do "docker-$n" pull --quiet "$image"; done
`

// pushVersion implements "push-version IMAGE NAME", which pushes a copy of an image with another digest. A mere tag
// would not count as an update.
const pushVersion = `#!/bin/sh -e
container=$(docker-1 create "$1")
docker-1 commit --change "LABEL name=$2" "$container" "$2"
docker-1 rm --volumes "$container"
push-image "$2"
`

// setup adds Skep's binaries and the per-engine commands to a script's environment.
func setup(env *testscript.Env, bin string, engines []*Engine) error {
	own := filepath.Join(env.WorkDir, ".bin")
	if err := os.Mkdir(own, 0o755); err != nil {
		return err
	}
	for _, e := range engines {
		call := fmt.Sprintf("#!/bin/sh\nexec docker --host unix://%s \"$@\"\n", e.Socket)
		if err := writeProgram(filepath.Join(own, "docker-"+strconv.Itoa(e.number)), []byte(call)); err != nil {
			return err
		}
		// on-N runs a program with the network and hostname of engine N.
		enter := fmt.Sprintf("#!/bin/sh\nexec nsenter --target \"$(cat %s)\" --net --uts \"$@\"\n", e.hostPIDFile())
		if err := writeProgram(filepath.Join(own, "on-"+strconv.Itoa(e.number)), []byte(enter)); err != nil {
			return err
		}
		env.Setenv("LOG"+strconv.Itoa(e.number), e.log())
		env.Setenv("SOCKET"+strconv.Itoa(e.number), e.Socket)
		env.Setenv("ADDRESS"+strconv.Itoa(e.number), e.Addr)
	}
	for name, program := range map[string]string{"push-image": pushImage, "push-version": pushVersion} {
		if err := writeProgram(filepath.Join(own, name), []byte(program)); err != nil {
			return err
		}
	}
	if err := os.Symlink(filepath.Join(filepath.Dir(engines[0].dir), "peer"), filepath.Join(own, "peer")); err != nil {
		return err
	}
	env.Setenv("PATH", strings.Join([]string{own, bin, os.Getenv("PATH")}, string(os.PathListSeparator)))
	env.Setenv("HOME", env.WorkDir)
	env.Setenv("SWARM_SOCKET", "")
	env.Vars = append(env.Vars, engines[0].Environment()...)
	manager := engines[0].lab.Manager()
	env.Setenv("HOST", manager)
	env.Setenv("MANAGER", manager+":2377")
	env.Setenv("IMAGE", image)
	env.Setenv("DOCS", must(filepath.Abs("../../docs")))
	env.Setenv("TESTDATA", must(filepath.Abs("testdata")))
	env.Setenv("REGISTRY", manager+":5000")
	env.Setenv("REGISTRY_HTTP_TLS_CERTIFICATE", registryCertificate) // for docker-registry
	env.Setenv("REGISTRY_HTTP_TLS_KEY", registryKey)
	return nil
}

// writeProgram writes an executable file while no other test forks. A child would inherit the open file until it has
// started its own program, and running the file would meanwhile fail with "text file busy".
func writeProgram(path string, content []byte) error {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	return os.WriteFile(path, content, 0o755)
}

// engine implements "engine kill|start|start-without-address|start-32-bit|restart|stop|continue N" and
// "engine configure N JSON".
func engine(ts *testscript.TestScript, neg bool, args []string) {
	configures := len(args) > 0 && args[0] == "configure"
	if neg || configures && len(args) != 3 || !configures && len(args) != 2 {
		ts.Fatalf("usage: engine kill|start|start-without-address|start-32-bit|restart|stop|continue N, or engine configure N JSON")
	}
	n, err := strconv.Atoi(args[1])
	ts.Check(err)
	e := ts.Value(scriptEngines{}).([]*Engine)[n-1]
	switch args[0] {
	case "kill":
		ts.Check(e.Kill())
	case "start":
		ts.Check(e.Start())
		ts.Check(e.Await())
	case "start-without-address":
		ts.Check(e.StartWithoutAddress())
		ts.Check(e.Await())
	case "start-32-bit":
		ts.Check(e.Start32Bit())
		ts.Check(e.Await())
	case "restart":
		ts.Check(e.Restart())
	case "configure":
		var changes Settings
		ts.Check(json.Unmarshal([]byte(args[2]), &changes))
		ts.Check(e.Configure(changes))
	case "stop":
		ts.Check(e.signal(syscall.SIGSTOP))
	case "continue":
		ts.Check(e.signal(syscall.SIGCONT))
	default:
		ts.Fatalf("an engine cannot be told to %s", args[0])
	}
}
