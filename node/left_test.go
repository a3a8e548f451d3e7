package node_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"skep/node"
)

// activate gives cfg a listener for the Docker API, as systemd does, and returns its path.
func activate(t *testing.T, cfg *node.Config) string {
	t.Helper()
	cfg.DockerAPI = filepath.Join(t.TempDir(), "d")
	var err error
	if cfg.DockerAPIListener, err = net.Listen("unix", cfg.DockerAPI); err != nil {
		t.Fatal(err)
	}
	return cfg.DockerAPI
}

// dockerGet returns the status and body of the response to a Docker client.
func dockerGet(t *testing.T, socket, path string) (int, string) {
	t.Helper()
	transport := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}}
	defer transport.CloseIdleConnections()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost"+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response.StatusCode, string(body)
}

func TestDockerClientLearnsWhyNodeIsOut(t *testing.T) {
	t.Parallel()
	for want, files := range map[string]map[string]string{
		"has left its swarm":    {"state.json": `{"format": 1}`, "left": ""},
		"handed back to Docker": {"state.json": `{"format": 1, "takeover": {"reverted": true}}`},
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			cfg := testConfig(t)
			cfg.NoRejoin, cfg.StateDir = true, t.TempDir()
			for name, content := range files {
				if err := os.WriteFile(filepath.Join(cfg.StateDir, name), []byte(content), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			socket := activate(t, &cfg)
			ctx, stop := context.WithCancel(t.Context())
			ended := make(chan error, 1)
			go func() { ended <- node.Run(ctx, cfg) }()
			if code, body := dockerGet(t, socket, "/services"); code == http.StatusOK || !strings.Contains(body, want) {
				t.Errorf("got %d %s, want an error with %q", code, body, want)
			}
			stop()
			if err := <-ended; err != nil {
				t.Errorf("the node exited with %v", err)
			}
		})
	}
}

func TestDockerAPIAtAnotherPathThanTheActivatedSocket(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t)
	activated := activate(t, &cfg)
	cfg.DockerAPI = filepath.Join(t.TempDir(), "own")
	start(t, cfg)
	for _, socket := range []string{activated, cfg.DockerAPI} {
		if code, body := dockerGet(t, socket, "/services"); code != http.StatusOK {
			t.Errorf("%s: got %d %s, want 200", socket, code, body)
		}
	}
}

func TestReadSocketHasTheReadRole(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t)
	cfg.DockerAPI = filepath.Join(t.TempDir(), "d")
	start(t, cfg)
	for path, want := range map[string]int{"/services": http.StatusOK, "/swarm/unlockkey": http.StatusForbidden} {
		if code, body := dockerGet(t, node.ReadSocketPath(cfg.DockerAPI), path); code != want {
			t.Errorf("%s: got %d %s, want %d", path, code, body, want)
		}
	}
}
