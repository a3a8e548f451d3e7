package node_test

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"

	"skep/api"
	"skep/api/skep"
	"skep/client"
	"skep/node"
)

// testConfig returns a node configuration with all paths in one temporary directory.
func testConfig(t *testing.T) node.Config {
	t.Helper()
	dir := t.TempDir()
	return node.Config{
		StateDir: filepath.Join(dir, "state"),
		Socket:   filepath.Join(dir, "s"),
		Listen:   "127.0.0.1:0",
		Executor: "none",
		Hostname: "here",
	}
}

// running is a started node that has become the leader.
type running struct {
	local skep.LocalClient
	stop  func() error
}

// start runs a node until stop is called or the test ends, and waits until it leads.
func start(t *testing.T, cfg node.Config) *running {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	starting, over := context.WithTimeout(t.Context(), 20*time.Second)
	ended := make(chan error, 1)
	go func() {
		defer over()
		ended <- node.Run(ctx, cfg)
	}()
	conn, err := client.DialSocket(cfg.Socket)
	if err != nil {
		t.Fatal(err)
	}
	r := &running{local: skep.NewLocalClient(conn)}
	r.stop = sync.OnceValue(func() error {
		_ = conn.Close()
		cancel()
		return <-ended
	})
	t.Cleanup(func() {
		if err := r.stop(); err != nil {
			t.Errorf("the node exited with %v", err)
		}
	})
	// Reads block until there is a leader.
	if _, err := api.NewControlClient(conn).ListClusters(starting, &api.ListClustersRequest{}, grpc.WaitForReady(true)); err != nil {
		t.Fatalf("the node does not lead: %v", err)
	}
	return r
}

// startError runs a node that must fail to start and returns the error text.
func startError(t *testing.T, cfg node.Config) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	err := node.Run(ctx, cfg)
	if err == nil {
		t.Fatal("the node started, want an error")
	}
	return err.Error()
}

func TestIdentitySurvivesRestart(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t)
	var id, cluster string
	for range 3 {
		r := start(t, cfg)
		is, err := r.local.Status(t.Context(), &skep.StatusRequest{})
		if err != nil {
			t.Fatal(err)
		}
		if !is.Manager || len(is.Managers) != 1 {
			t.Errorf("status = %v", is)
		}
		if id != "" && (is.NodeId != id || is.ClusterId != cluster) {
			t.Errorf("got node %s of cluster %s, want %s of %s", is.NodeId, is.ClusterId, id, cluster)
		}
		id, cluster = is.NodeId, is.ClusterId
		if err := r.stop(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestClockOutsideRootValidityIsReported(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t)
	if err := start(t, cfg).stop(); err != nil {
		t.Fatal(err)
	}
	before := contents(t, cfg.StateDir)
	for _, c := range []struct {
		why   string
		shift time.Duration
		want  []string
	}{
		{"clock thirty years ahead", 30 * 365 * 24 * time.Hour, []string{"swarm-root-ca.crt", "expired", "clock"}},
	} {
		t.Run(c.why, func(t *testing.T) {
			cfg := cfg
			cfg.Now = func() time.Time { return time.Now().Add(c.shift) }
			got := startError(t, cfg)
			for _, want := range c.want {
				if !strings.Contains(got, want) {
					t.Errorf("error %q does not contain %q", got, want)
				}
			}
			if after := contents(t, cfg.StateDir); after != before {
				t.Errorf("the state directory has changed:\n%s\nwas\n%s", after, before)
			}
		})
	}
	if err := start(t, cfg).stop(); err != nil {
		t.Errorf("with the right clock: %v", err)
	}
}

// Power may fail at any point of the first start.
func TestInterruptedBootstrapResumes(t *testing.T) {
	t.Parallel()
	initialized := testConfig(t)
	if err := start(t, initialized).stop(); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		why  string
		lose []string
	}{
		{"before the certificate", []string{"certificates/swarm-node.crt", "certificates/swarm-node.key", "certificates/swarm-root-ca.crt", "raft", "worker"}},
		{"before anything", []string{"state.json", "certificates", "raft", "worker"}},
	} {
		t.Run(c.why, func(t *testing.T) {
			t.Parallel()
			cfg := testConfig(t)
			if err := os.CopyFS(cfg.StateDir, os.DirFS(initialized.StateDir)); err != nil {
				t.Fatal(err)
			}
			for _, file := range c.lose {
				if err := os.RemoveAll(filepath.Join(cfg.StateDir, file)); err != nil {
					t.Fatal(err)
				}
			}
			if err := start(t, cfg).stop(); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestMissingCertificatesLeaveStateUnchanged(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t)
	if err := start(t, cfg).stop(); err != nil {
		t.Fatal(err)
	}
	certificates := filepath.Join(cfg.StateDir, "certificates")
	if err := os.RemoveAll(certificates); err != nil {
		t.Fatal(err)
	}
	before := contents(t, cfg.StateDir)
	if got := startError(t, cfg); !strings.Contains(got, certificates+" is missing") || !strings.Contains(got, "--state-dir") {
		t.Errorf("unexpected error %q", got)
	}
	if after := contents(t, cfg.StateDir); after != before {
		t.Errorf("the state directory has changed:\n%s\nwas\n%s", after, before)
	}
}

func TestInvalidConfigWritesNothing(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		why    string
		change func(*node.Config)
		want   string
	}{
		{"unknown executor", func(c *node.Config) { c.Executor = "podman" }, `--executor "podman": choose`},
		{"invalid listen address", func(c *node.Config) { c.Listen = "here" }, `--listen-remote-api "here" is not an address: use HOST:PORT`},
		{"invalid join address", func(c *node.Config) { c.JoinAddr = "over there" }, `--join-addr "over there" is not an address: use HOST or HOST:PORT`},
		{"IPv4 wildcard address", func(c *node.Config) { c.Advertise = "0.0.0.0" }, "--advertise-remote-api 0.0.0.0 is a wildcard address"},
		{"IPv6 wildcard address", func(c *node.Config) { c.Advertise = "[::]:4242" }, "--advertise-remote-api [::]:4242 is a wildcard address"},
		{"data path without an engine", func(c *node.Config) { c.DataPathAddr = "192.0.2.1" }, "--data-path-addr without --engine"},
		{"data path with a port", func(c *node.Config) { c.DataPathAddr = "192.0.2.1:4789" }, "without a port"},
		{"data path on loopback", func(c *node.Config) { c.DataPathAddr = "lo" }, "that other machines can reach"},
		{"an address without a host", func(c *node.Config) { c.Advertise = ":4242" }, "has no host"},
		{"an address with a scheme", func(c *node.Config) { c.Advertise = "tcp://a:1" }, "is not an address"},
		{"an address without a port", func(c *node.Config) { c.Advertise = "a:0" }, "invalid port 0"},
	} {
		t.Run(c.why, func(t *testing.T) {
			t.Parallel()
			cfg := testConfig(t)
			c.change(&cfg)
			if got := startError(t, cfg); !strings.Contains(got, c.want) {
				t.Errorf("got error %q, want %q", got, c.want)
			}
			if _, err := os.Stat(cfg.StateDir); !os.IsNotExist(err) {
				t.Errorf("the state directory was created: %v", err)
			}
		})
	}
}

// contents lists the files under dir with their checksums.
func contents(t *testing.T, dir string) string {
	t.Helper()
	var b strings.Builder
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		data, err := os.ReadFile(path)
		fmt.Fprintf(&b, "%s %x\n", path, sha256.Sum256(data))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return b.String()
}
