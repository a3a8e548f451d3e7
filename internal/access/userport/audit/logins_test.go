package audit

import (
	"testing"

	"skep/api/skep"
	"skep/internal/state"
	"skep/store"
)

func TestOnlyAReplacedLoginIsDescribed(t *testing.T) {
	t.Parallel()
	stored := func(user string, supersededFor ...string) store.Object {
		login := &skep.RegistryLogin{Scope: "a.example", Username: user}
		r, err := state.RegistryLoginResource(&skep.StoredRegistryLogin{Login: login, SupersededFor: supersededFor})
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	listed, _ := changedObjects([]store.Change{{Old: stored("a"), New: stored("a", "web")}, {Old: stored("a"), New: stored("b")}})
	if len(listed) != 1 || listed[0].Kind != "registry-login" || listed[0].Name != "a.example" {
		t.Errorf("got %v", listed)
	}
}
