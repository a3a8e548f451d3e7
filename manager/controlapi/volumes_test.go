package controlapi_test

import (
	"strings"
	"testing"

	"skep/api"
	"skep/model"
)

// Driver secrets are fetched per task, so a volume cannot use one.
func TestVolumeRejectsDriverSecret(t *testing.T) {
	t.Parallel()
	server := newServer(newStore(t, `secret id: "lent" spec { annotations { name: "lent" } driver { name: "vault" } }`))
	request := parse(t, &api.CreateVolumeRequest{}, `spec {
		annotations { name: "data" } driver { name: "nfs" } access_mode { block { } } secrets { key: "password" secret: "lent" }
	}`)
	if _, err := server.CreateVolume(t.Context(), request); model.KindOf(err) != model.Invalid || !strings.Contains(err.Error(), `secret "lent"`) {
		t.Errorf("got error %v, want one of kind Invalid that names the secret", err)
	}
}
