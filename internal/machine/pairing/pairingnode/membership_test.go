package pairingnode_test

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"testing/fstest"

	"skep/internal/engine/localengine"
	"skep/internal/machine/pairing/pairingnode"
	"skep/internal/testing/fakeengine"
)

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
	if m, err := pairingnode.QueryMembership(t.Context(), engine); err != nil || m.Joined {
		t.Fatalf("a new engine: got %+v, %v", m, err)
	}
	if err := os.CopyFS(dir, fstest.MapFS{"swarm/docker-state.json": {}}); err != nil {
		t.Fatal(err)
	}
	if _, err := pairingnode.QueryMembership(t.Context(), engine); err == nil || !strings.Contains(err.Error(), "is shutting down") {
		t.Errorf("a member without its agent: got %v", err)
	}
}
