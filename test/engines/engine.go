package engines

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// needed lists the required programs and the packages that provide them.
var needed = map[string]string{
	"dockerd": "docker.io", "containerd": "docker.io", "runc": "docker.io", "docker": "docker.io",
	"docker-registry": "docker-registry", "ip": "iproute2", "iptables": "iptables", "unshare": "util-linux", "nsenter": "util-linux",
}

// Check reports any missing prerequisites.
func Check() error {
	if os.Geteuid() != 0 {
		return errors.New("this needs root, for engines and their networks: run it as root")
	}
	for program, from := range needed {
		if _, err := exec.LookPath(program); err != nil {
			return fmt.Errorf("this needs %s: install %s", program, from)
		}
	}
	return nil
}

// Engine is a Docker Engine on a simulated host.
type Engine struct {
	Name, Addr string
	Socket     string
	dir        string
	lab        *Lab
	number     int
	bin        string    // directory of a dockerd that replaces the installed one
	settings   Settings  // the content of its daemon.json
	is32Bit    bool      // the host reports the architecture i686
	host       *exec.Cmd // PID 1 of the host; killing it kills all its processes
	begin      io.WriteCloser
	registry   *httptest.Server // serves the lab's registry on the host's loopback
}

// NewEngine starts engine n, counting from 1. Call Await before using it.
// If bin is not empty, dockerd and containerd are taken from that directory. settings override the defaults.
func (l *Lab) NewEngine(n int, bin string, settings Settings) (*Engine, error) {
	e := &Engine{
		Name: "engine" + strconv.Itoa(n), Addr: l.address(10 + n), lab: l, number: n, bin: bin,
		dir: filepath.Join(l.dir, "engine"+strconv.Itoa(n)), settings: defaultSettings(),
	}
	e.Socket = filepath.Join(e.dir, "docker.sock")
	if err := os.Mkdir(e.dir, 0o755); err != nil {
		return nil, err
	}
	if err := e.writeSettings(settings); err != nil {
		return nil, err
	}
	return e, e.Start()
}

// Start starts the engine, or restarts it after Kill.
func (e *Engine) Start() error { return e.boot(true) }

// StartWithoutAddress is Start for a host whose router is not up yet. Its interface eth0 has no address and no route.
func (e *Engine) StartWithoutAddress() error { return e.boot(false) }

// Start32Bit is Start for a host that reports another architecture than the others. It still runs their programs.
func (e *Engine) Start32Bit() error {
	e.is32Bit = true
	return e.Start()
}

func (e *Engine) boot(withAddress bool) error {
	log, err := os.OpenFile(e.log(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	// The host waits for its veth before starting the engine. DNS is disabled, because lookups for
	// unreachable registries take seconds. A clean exit of dockerd is a restart. If it exits while it takes an overlay
	// network down, it leaves the VXLAN link on the host, and could never join that network again.
	script := `read -r _; mount -t tmpfs none /run; hostname "$1"; shift
		echo nameserver 127.0.0.1 >/run/resolv.conf; mount --bind /run/resolv.conf /etc/resolv.conf
		while "$@"; do
			for link in $(ip -brief link show type vxlan | cut -d ' ' -f 1); do
				echo "removing the leftover link $link"; ip link delete "$link"
			done
		done`
	if e.is32Bit {
		script = strings.Replace(script, `while "$@"`, `while setarch i686 "$@"`, 1)
	}
	e.host = exec.Command("unshare", "--net", "--uts", "--ipc", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc",
		"sh", "-c", script, "sh", e.Name,
		"dockerd", "--data-root", e.dir+"/data", "--exec-root", e.dir+"/exec", "--pidfile", e.dir+"/pid", "-H", "unix://"+e.Socket,
		"--config-file", e.settingsFile(), "--node-generic-resource", fmt.Sprintf("gpu=U%d", e.number))
	if e.bin != "" {
		e.host.Env = append(os.Environ(), "PATH="+e.bin+string(os.PathListSeparator)+os.Getenv("PATH"))
	}
	e.host.Stdout, e.host.Stderr = log, log
	e.host.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
	if e.begin, err = e.host.StdinPipe(); err != nil {
		return err
	}
	// Remove stale runtime state, as a reboot would: old PIDs will be reused.
	for _, left := range []string{"/pid", "/exec"} {
		if err := os.RemoveAll(e.dir + left); err != nil {
			return err
		}
	}
	if err := e.host.Start(); err != nil {
		return err
	}
	if err := os.WriteFile(e.hostPIDFile(), []byte(strconv.Itoa(e.host.Process.Pid)), 0o600); err != nil {
		return err
	}
	return e.connect(withAddress)
}

// hostPIDFile names a process in the host's network and UTS namespaces.
func (e *Engine) hostPIDFile() string { return filepath.Join(e.dir, "host.pid") }

// Command returns a command that runs with the network and hostname of the engine's host.
func (e *Engine) Command(ctx context.Context, program string, args ...string) *exec.Cmd {
	enter := []string{"--target", strconv.Itoa(e.host.Process.Pid), "--net", "--uts", program}
	c := exec.CommandContext(ctx, "nsenter", append(enter, args...)...)
	c.Env = append(os.Environ(), e.Environment()...)
	return c
}

// Volumes returns the directory in which the engine keeps its volumes.
func (e *Engine) Volumes() string { return filepath.Join(e.dir, "data", "volumes") }

// Restart restarts dockerd cleanly while its host stays up.
func (e *Engine) Restart() error {
	before, err := os.ReadFile(e.dir + "/pid")
	if err != nil {
		return err
	}
	if err := e.signal(syscall.SIGTERM); err != nil {
		return err
	}
	err = eventually(time.Minute, func() error {
		after, err := os.ReadFile(e.dir + "/pid")
		if bytes.Equal(before, after) {
			return errors.New("dockerd is still running")
		}
		return err
	})
	return errors.Join(err, e.Await())
}

func (e *Engine) log() string { return filepath.Join(e.dir, "log") }

// connect sets up the veth pair and the registry, and lets the engine start.
func (e *Engine) connect(withAddress bool) error {
	wire, pid := e.wire(), strconv.Itoa(e.host.Process.Pid)
	inside := func(args ...string) error {
		return run("nsenter", append([]string{"--target", pid, "--net"}, args...)...)
	}
	if err := awaitOwnNetwork(e.host.Process.Pid); err != nil {
		return err
	}
	// With a new address after each restart, the host would be unreachable until ARP entries expire.
	mac := fmt.Sprintf("02:00:00:00:%02x:%02x", e.number, e.lab.number)
	steps := []error{
		run("ip", "link", "add", wire, "type", "veth", "peer", "name", "eth0", "address", mac, "netns", pid),
		run("ip", "link", "set", wire, "master", e.lab.bridge(), "up"),
		inside("ip", "link", "set", "lo", "up"),
		inside("ip", "link", "set", "eth0", "up"),
	}
	if e.settings[backendKey] == nftables { // only the iptables backend turns forwarding on itself
		steps = append(steps, inside("sh", "-c", "echo 1 >/proc/sys/net/ipv4/ip_forward"))
	}
	if withAddress {
		steps = append(steps,
			inside("ip", "addr", "add", e.Addr+"/24", "dev", "eth0"),
			inside("ip", "route", "add", "default", "via", e.lab.Manager()))
	}
	if err := errors.Join(steps...); err != nil {
		return err
	}
	var err error
	if e.registry, err = e.lab.registry.serve(e.host.Process.Pid); err != nil {
		return err
	}
	_, err = io.WriteString(e.begin, "\n")
	return err
}

// awaitOwnNetwork waits until a process has entered a new network namespace.
func awaitOwnNetwork(pid int) error {
	own, err := os.Readlink("/proc/thread-self/ns/net") // the main thread may be in listenInNetworkOf
	if err != nil {
		return err
	}
	return eventually(10*time.Second, func() error {
		if its, err := os.Readlink(fmt.Sprintf("/proc/%d/ns/net", pid)); err != nil || its == own {
			return fmt.Errorf("process %d has no network of its own (%w)", pid, err)
		}
		return nil
	})
}

// Await waits until the engine responds. That takes 40 seconds longer if it waits for a manager.
func (e *Engine) Await() error {
	return eventually(2*time.Minute, func() error {
		_, err := e.Docker(nil, "version")
		return err
	})
}

// Docker runs the docker command against the engine.
func (e *Engine) Docker(in io.Reader, args ...string) (string, error) {
	return e.dockerWithin(time.Minute, in, args)
}

func (e *Engine) dockerWithin(limit time.Duration, in io.Reader, args []string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	c := exec.CommandContext(ctx, "docker", append([]string{"--host", "unix://" + e.Socket}, args...)...)
	c.Stdin = in
	out, err := c.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("docker %s on %s: %w: %s", strings.Join(args, " "), e.Name, err, bytes.TrimSpace(out))
	}
	return string(out), nil
}

// Kill kills the engine and its containers, as a power loss would.
func (e *Engine) Kill() error {
	if e.host.ProcessState != nil {
		return nil
	}
	if e.registry != nil {
		defer e.registry.Close()
		defer e.registry.CloseClientConnections()
	}
	if err := syscall.Kill(-e.host.Process.Pid, syscall.SIGKILL); err != nil {
		return err
	}
	_ = e.host.Wait()                      // it was killed
	_ = run("ip", "link", "del", e.wire()) // the kernel would remove it only after a delay
	return e.thaw()
}

func (e *Engine) wire() string { return fmt.Sprintf("skepw%d-%d", e.lab.number, e.number) }

// run runs a program and includes its output in any error.
func run(program string, args ...string) error {
	out, err := exec.Command(program, args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s %s: %w: %s", program, strings.Join(args, " "), err, bytes.TrimSpace(out))
	}
	return nil
}

// eventually retries f until it succeeds or limit expires.
func eventually(limit time.Duration, f func() error) error {
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	late := time.After(limit)
	for {
		err := f()
		if err == nil {
			return nil
		}
		select {
		case <-tick.C:
		case <-late:
			return fmt.Errorf("after %v: %w", limit, err)
		}
	}
}

// Freeze stalls dockerd until Thaw. Its containers keep running.
func (e *Engine) Freeze() error { return e.signal(syscall.SIGSTOP) }

// Thaw ends Freeze.
func (e *Engine) Thaw() error { return e.signal(syscall.SIGCONT) }

// signal sends a signal to dockerd but not to its containers.
func (e *Engine) signal(s syscall.Signal) error {
	out, err := exec.Command("pgrep", "--full", "--", "^dockerd --data-root "+e.dir+"/data").Output()
	if err != nil {
		return fmt.Errorf("find the process of %s: %w", e.Name, err)
	}
	for line := range strings.Lines(string(out)) {
		pid, err := strconv.Atoi(strings.TrimSpace(line))
		if err != nil {
			return err
		}
		if err := syscall.Kill(pid, s); err != nil {
			return err
		}
	}
	return nil
}
