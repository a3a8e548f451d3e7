package manager

import (
	"encoding/json"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/moby/swarmkit/v2/api"
	"github.com/moby/swarmkit/v2/identity"
	"github.com/moby/swarmkit/v2/manager/drivers"
)

// A plugin built on SwarmKit's types provides per-task secrets to a SwarmKit worker. Each secret is
// withdrawn with its task.
func TestSecretDriver(t *testing.T) {
	t.Parallel()
	m := start(t)
	asked := make(chan drivers.SecretsProviderRequest, 10)
	listener := must(net.Listen("unix", filepath.Join(m.dir, "vault.sock")))(t)
	mux := http.NewServeMux()
	mux.HandleFunc("POST "+drivers.SecretsProviderAPI, func(w http.ResponseWriter, r *http.Request) {
		var request drivers.SecretsProviderRequest
		decoder := json.NewDecoder(r.Body)
		decoder.DisallowUnknownFields()
		if err := decoder.Decode(&request); err != nil {
			t.Errorf("decode plugin request: %v", err)
		}
		asked <- request
		if err := json.NewEncoder(w).Encode(drivers.SecretsProviderResponse{Value: []byte("for " + request.TaskID), DoNotReuse: true}); err != nil {
			t.Error(err)
		}
	})
	plugin := &http.Server{Handler: mux, ReadHeaderTimeout: time.Minute}
	served := make(chan struct{})
	go func() {
		defer close(served)
		_ = plugin.Serve(listener)
	}()
	t.Cleanup(func() {
		plugin.Close()
		<-served
	})

	secret := must(m.CreateSecret(m.ctx, &api.CreateSecretRequest{Spec: &api.SecretSpec{
		Annotations: api.Annotations{Name: "password", Labels: map[string]string{"path": "db"}}, Driver: &api.Driver{Name: "vault"},
	}}))(t).Secret
	w := m.worker(t, "worker")
	spec := withFiles(service("web", 2), secret, m.createConfig(t, "web.conf", "listen 80"))
	spec.Endpoint = &api.EndpointSpec{Ports: []*api.PortConfig{{Name: "web", TargetPort: 80, PublishMode: api.PublishModeHost}}}
	web := m.create(t, spec)
	m.until(t, "two tasks run", func() bool { return len(m.running(t, web.ID)) == 2 })
	for _, task := range m.running(t, web.ID) {
		w.executor.until(m.ctx, t, "the task has a secret of its own", func() bool {
			return w.executor.runs[task.ID].secret == "for "+task.ID && w.executor.hasSecret(identity.CombineTwoIDs(secret.ID, task.ID))
		})
		r := <-asked
		if r.SecretName != "password" || r.SecretLabels["path"] != "db" || r.ServiceID != web.ID || r.ServiceName != "web" || r.ServiceLabels["made-by"] != "test" ||
			!strings.HasPrefix(r.TaskName, "web.") || r.TaskImage != "example.com/web:1" || r.NodeID != task.NodeID || len(r.ServiceEndpointSpec.Ports) != 1 {
			t.Errorf("unexpected plugin request %+v", r)
		}
	}
	tasks := m.running(t, web.ID)
	must(m.RemoveService(m.ctx, &api.RemoveServiceRequest{ServiceID: web.ID}))(t)
	for _, task := range tasks {
		w.executor.until(m.ctx, t, "its secret is withdrawn", func() bool {
			return !w.executor.hasSecret(identity.CombineTwoIDs(secret.ID, task.ID))
		})
	}
}
