package backupnode

import (
	"net/http"
	"net/http/httptest"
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
