package localengine_test

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"testing/fstest"

	"skep/internal/machine/localengine"
	"skep/internal/testing/fakeengine"
)

// Pairing and the takeover keep one Engine for as long as swarmd runs.
func TestEngineIsReplacedWhileInUse(t *testing.T) {
	t.Parallel()
	fake := fakeengine.Start(t, "1.12", "1.41", func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, `{"Name":%q}`, r.URL.Path)
	})
	engine, err := localengine.New(fake.Socket)
	if err != nil {
		t.Fatal(err)
	}
	defer engine.Close()
	for _, api := range [][2]string{{"1.12", "1.41"}, {"1.44", "1.52"}, {"1.40", "1.54"}, {"1.24", "1.45"}} {
		fake.Upgrade(api[0], api[1])
		info, err := engine.Info(t.Context())
		if want := "/v" + api[1] + "/info"; err != nil || info.Name != want {
			t.Errorf("API %v: requested %q with error %v, want %s", api, info.Name, err, want)
		}
	}
}

func TestEngineThatShutsDownHasNotLeftItsSwarm(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	fake := fakeengine.Start(t, "1.12", "1.41", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"DockerRootDir":%q,"Swarm":{"LocalNodeState":"inactive"}}`, dir)
	})
	engine, err := localengine.New(fake.Socket)
	if err != nil {
		t.Fatal(err)
	}
	defer engine.Close()
	if m, err := engine.Membership(t.Context()); err != nil || m.Joined {
		t.Fatalf("a new engine: got %+v, %v", m, err)
	}
	if err := os.CopyFS(dir, fstest.MapFS{"swarm/docker-state.json": {}}); err != nil {
		t.Fatal(err)
	}
	if _, err := engine.Membership(t.Context()); err == nil || !strings.Contains(err.Error(), "is shutting down") {
		t.Errorf("a member without its agent: got %v", err)
	}
}
