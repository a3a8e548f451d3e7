package backupnode

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/moby/moby/client"

	"skep/api/skep"
)

func TestExchangeCreatesNoVolumeIfTheEngineFailsToFindTheStage(t *testing.T) {
	t.Parallel()
	engine := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method == http.MethodPost:
			t.Errorf("the engine has received POST %s", r.URL.Path)
		case strings.HasSuffix(r.URL.Path, "/volumes/data"):
			w.WriteHeader(http.StatusNotFound)
		default:
			w.WriteHeader(http.StatusInternalServerError)
		}
	}))
	defer engine.Close()
	docker, err := client.New(client.WithHost("tcp://"+engine.Listener.Addr().String()), client.WithAPIVersion("1.44"))
	must(t, err)
	w := New(Config{Engine: engineWithClient{client: docker}})
	request := &skep.NodeBackupRequest{
		Action: skep.NodeBackupRequest_EXCHANGE, RestoreId: "k3v9x1qak3v9x1qak3v9x1qa0", Data: []*skep.NodeData{{Name: "data"}},
	}
	if _, err := w.Do(t.Context(), request); err == nil || !strings.Contains(err.Error(), "failed to find it") {
		t.Errorf("got %v", err)
	}
}

func TestAnEmptiedVolumeGetsADirectoryOnlyWithTheRestoredData(t *testing.T) {
	t.Parallel()
	const restoreID = "k3v9x1qak3v9x1qak3v9x1qa0"
	root, d := t.TempDir(), &skep.NodeData{Name: "app_db.1.var.db"}
	target := filepath.Join(root, d.Name, "_data")
	write(t, filepath.Join(root, d.Name, "skep-carried"), "app_own")
	must(t, os.MkdirAll(filepath.Join(root, "holder", "_data"), 0o755))
	engine := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method != http.MethodGet:
			t.Errorf("the engine has received %s %s", r.Method, r.URL.Path)
		case strings.HasSuffix(r.URL.Path, "/containers/json"):
			fmt.Fprint(w, "[]")
		case strings.HasSuffix(r.URL.Path, d.Name):
			fmt.Fprintf(w, `{"Driver": "local", "Mountpoint": %q}`, target)
		default:
			fmt.Fprintf(w, `{"Driver": "local", "Mountpoint": %q}`, filepath.Join(root, "holder", "_data"))
		}
	}))
	defer engine.Close()
	docker, err := client.New(client.WithHost("tcp://"+engine.Listener.Addr().String()), client.WithAPIVersion("1.44"))
	must(t, err)
	rn := New(Config{Engine: engineWithClient{client: docker}})
	expectEmptied := func(when string) {
		t.Helper()
		if _, err := rn.locate(t.Context(), d); err == nil || !strings.Contains(err.Error(), "moved its files to volume app_own") {
			t.Fatalf("%s: got %v", when, err)
		}
	}

	s, err := rn.stageOf(t.Context(), restoreID, d, false)
	must(t, err)
	_, err = rn.prepare(t.Context(), s, d)
	must(t, err)
	write(t, filepath.Join(s.fetched(), "_data", "row"), "saved")
	must(t, s.adopt(true))
	found, _, err := rn.targetAndWriters(t.Context(), d)
	must(t, err)
	expectEmptied("before the exchange")
	must(t, s.swap(found))
	if got := read(filepath.Join(target, "row")); got != "saved" {
		t.Errorf("got %q", got)
	}
	must(t, rn.takeBack(t.Context(), restoreID, d))
	expectEmptied("after the undo")
}
