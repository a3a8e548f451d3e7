package plugin_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"skep/internal/testing/fakeengine"
	"skep/model"
	"skep/plugin"
)

func TestManagedPluginLookup(t *testing.T) {
	t.Parallel()
	const config = `"Config": {"Interface": {"Socket": "test.sock", "Types": ["docker.secretprovider/1.0"]}}`
	engine := fakeengine.Start(t, "1.44", "1.52", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `[{"Id": "a1", "Name": "org/vault:latest", "Enabled": true, %s}, {"Id": "b2", "Name": "org/off:latest", %[1]s}]`, config)
	})
	finder := plugin.Finder{Engine: "unix://" + engine.Socket}
	for _, name := range []string{"org/vault", "org/vault:latest"} {
		if socket, err := finder.Socket(t.Context(), name, "secretprovider"); socket != "/run/docker/plugins/a1/test.sock" {
			t.Errorf("%s: got %q and %v", name, socket, err)
		}
	}
	for _, c := range []struct{ name, capability, want string }{
		{"org/off", "secretprovider", "is disabled"},
		{"org/vault:2", "secretprovider", "not found"},
		{"org/vault", "csicontroller", "not a csicontroller plugin"},
	} {
		_, err := finder.Socket(t.Context(), c.name, c.capability)
		if model.KindOf(err) != model.Precondition || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", c.name, err, c.want)
		}
	}
}
