package secrets

import (
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"skep/api"
	"skep/plugin"
)

type hungTransport struct{}

func (hungTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	<-r.Context().Done()
	return nil, r.Context().Err()
}

func TestProviderGetsThirtySeconds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "vault.sock"), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		p := New(plugin.Dir(dir))
		p.transport = hungTransport{}
		begin := time.Now()
		_, err := p.Secret(t.Context(), &api.Secret{Spec: &api.SecretSpec{Driver: &api.Driver{Name: "vault"}}}, &api.Task{})
		if waited := time.Since(begin); err == nil || waited != 30*time.Second {
			t.Errorf("got %v after %v", err, waited)
		}
	})
}
