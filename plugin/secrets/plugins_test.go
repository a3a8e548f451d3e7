package secrets_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"skep/api"
	"skep/model"
	"skep/plugin"
	"skep/plugin/secrets"
)

// serve runs handler as a plugin named vault and returns its socket directory.
func serve(t *testing.T, handler http.HandlerFunc) plugin.Dir {
	t.Helper()
	dir := t.TempDir()
	listener, err := net.Listen("unix", filepath.Join(dir, "vault.sock"))
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: handler, ReadHeaderTimeout: time.Minute}
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = server.Serve(listener)
	}()
	t.Cleanup(func() {
		_ = server.Close()
		<-done
	})
	return plugin.Dir(dir)
}

func secret() *api.Secret {
	return &api.Secret{Id: "s1", Spec: &api.SecretSpec{
		Annotations: &api.Annotations{Name: "db", Labels: map[string]string{"path": "db/main"}}, Driver: &api.Driver{Name: "vault"},
	}}
}

func task() *api.Task {
	endpoint := &api.EndpointSpec{Mode: api.EndpointSpec_DNSRR, Ports: []*api.PortConfig{{Name: "web", Protocol: api.PortConfig_UDP, TargetPort: 80, PublishedPort: 8080, PublishMode: api.PortConfig_HOST}}}
	return &api.Task{
		Id: "t1", ServiceId: "w1", NodeId: "n1", Slot: 2,
		ServiceAnnotations: &api.Annotations{Name: "web", Labels: map[string]string{"tier": "front"}},
		Spec:               &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: "web:1", Hostname: "h"}}},
		Endpoint:           &api.Endpoint{Spec: endpoint},
	}
}

func TestRequestBody(t *testing.T) {
	t.Parallel()
	var asked map[string]any
	plugins := secrets.New(serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodPost || r.URL.Path != "/SecretProvider.GetSecret" {
			t.Errorf("asked with %s %s", r.Method, r.URL.Path)
		}
		if err := json.NewDecoder(r.Body).Decode(&asked); err != nil {
			t.Error(err)
		}
		fmt.Fprint(w, `{"Value": "aHVzaA=="}`)
	}))
	stored := secret()
	got, err := plugins.Secret(t.Context(), stored, task())
	if err != nil {
		t.Fatal(err)
	}
	if string(got.GetSpec().GetData()) != "hush" || got.GetId() != "s1" || got.GetInternal() {
		t.Errorf("the driver returned %v", got)
	}
	if len(stored.GetSpec().GetData()) > 0 {
		t.Error("the value leaked into the stored secret")
	}
	text, err := json.Marshal(asked)
	if err != nil {
		t.Fatal(err)
	}
	const want = `{"NodeID":"n1","SecretLabels":{"path":"db/main"},"SecretName":"db",` +
		`"ServiceEndpointSpec":{"Mode":1,"Ports":[{"Name":"web","Protocol":1,"PublishMode":1,"PublishedPort":8080,"TargetPort":80}]},` +
		`"ServiceHostname":"h","ServiceID":"w1","ServiceLabels":{"tier":"front"},"ServiceName":"web","TaskID":"t1","TaskImage":"web:1","TaskName":"web.2.t1"}`
	if string(text) != want {
		t.Errorf("received\n%s\nwant\n%s", text, want)
	}
}

func TestDoNotReuse(t *testing.T) {
	t.Parallel()
	plugins := secrets.New(serve(t, func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"Value": "aHVzaA==", "DoNotReuse": true}`)
	}))
	got, err := plugins.Secret(t.Context(), secret(), task())
	if err != nil {
		t.Fatal(err)
	}
	if got.GetId() != "s1.t1" || !got.GetInternal() {
		t.Errorf("got ID %s, internal %v", got.GetId(), got.GetInternal())
	}
}

// Errors describe a bad response without quoting anything that may be secret.
func TestErrorsDoNotLeakValues(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		answer string
		want   string
	}{
		"refuses":          {`{"Err": "no policy for web"}`, `driver "vault" returned an error: no policy for web`},
		"invalid JSON":     {`hunter2`, "invalid response"},
		"unencoded value":  {`{"Value": "hunter2!"}`, "invalid response"},
		"wrong value type": {`{"Value": {"hunter2": 1}}`, "invalid response"},
		"too large":        {`{"Value": "` + strings.Repeat("hunter2A", 128_000) + `"}`, "limit is 511999 bytes"},
		"just too large":   {`{"Value": "` + strings.Repeat("hunt", 170_667) + `"}`, "limit is 511999 bytes"},
		"endless response": {"", "limit is 511999 bytes"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			plugins := secrets.New(serve(t, func(w http.ResponseWriter, _ *http.Request) {
				for c.answer == "" { // until the client disconnects
					if _, err := io.WriteString(w, strings.Repeat("hunter2", 1000)); err != nil {
						return
					}
				}
				fmt.Fprint(w, c.answer)
			}))
			got, err := plugins.Secret(t.Context(), secret(), task())
			if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "hunt") {
				t.Errorf("got %v and error %v, want one containing %q and no value", got, err, c.want)
			}
		})
	}
}

func TestProviderTimeout(t *testing.T) {
	t.Parallel()
	plugins := secrets.New(serve(t, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if _, err := plugins.Secret(ctx, secret(), task()); err == nil || !strings.Contains(err.Error(), "timed out") {
		t.Errorf("got error %v", err)
	}
}

func TestCheck(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		driver, answer string
		status         int
		want           string // "" for none
	}{
		"a provider":            {"vault", `{"Implements": ["secretprovider"]}`, http.StatusOK, ""},
		"unsupported endpoint":  {"vault", "404 page not found", http.StatusNotFound, ""},
		"volume driver":         {"vault", `{"Implements": ["VolumeDriver"]}`, http.StatusOK, "does not provide secrets"},
		"latest tag":            {"vault:latest", "{}", http.StatusOK, ""},
		"managed, no engine":    {"org/vault:1", "", http.StatusOK, "start swarmd with --engine"},
		"nobody":                {"other", "", http.StatusOK, "on the leader: plugin other not found: no socket at"},
		"name with path syntax": {"vault/../other", "", http.StatusOK, "invalid plugin name"},
		"name with URL syntax":  {"other@vault", "", http.StatusOK, "plugin other@vault not found"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			err := secrets.New(serve(t, func(w http.ResponseWriter, _ *http.Request) {
				w.WriteHeader(c.status)
				fmt.Fprint(w, c.answer)
			})).Check(t.Context(), c.driver)
			if c.want == "" {
				if err != nil {
					t.Errorf("got error %v, want none", err)
				}
				return
			}
			if model.KindOf(err) != model.Precondition || !strings.Contains(err.Error(), c.want) {
				t.Errorf("got error %v, want one of kind Precondition containing %q", err, c.want)
			}
		})
	}
}

// A plugin that died leaves its socket behind.
func TestStaleProviderSocket(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: filepath.Join(dir, "vault.sock"), Net: "unix"})
	if err != nil {
		t.Fatal(err)
	}
	listener.SetUnlinkOnClose(false)
	if err := listener.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := secrets.New(plugin.Dir(dir)).Secret(t.Context(), secret(), task()); err == nil || !strings.Contains(err.Error(), "start the plugin") {
		t.Errorf("got error %v", err)
	}
}

func TestEmptyValueNeedsStatusOK(t *testing.T) {
	t.Parallel()
	for _, body := range []string{`{}`, `{"Value": ""}`} {
		for _, code := range []int{http.StatusOK, http.StatusInternalServerError} {
			got, err := secrets.New(serve(t, func(w http.ResponseWriter, _ *http.Request) {
				w.WriteHeader(code)
				fmt.Fprint(w, body)
			})).Secret(t.Context(), secret(), task())
			if (err == nil) != (code == http.StatusOK) || len(got.GetSpec().GetData()) > 0 {
				t.Errorf("status %d, body %s: got %v, %v", code, body, got, err)
			}
		}
	}
}
