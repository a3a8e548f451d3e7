package stacktest

import (
	"strings"
	"testing"

	"skep/api"
	"skep/internal/testing/plant"
	"skep/model"
	"skep/store"
)

// ExpectPlantedValueHidden puts the password of the service db into each field of another service in turn. shown
// returns what a user sees of that change, which must not contain the password.
func ExpectPlantedValueHidden(t *testing.T, shown func(s *store.Snapshot, db, before, after *api.ServiceSpec) string) {
	t.Helper()
	const password = "horse-staple"
	service := func(name string, env ...string) *api.ServiceSpec {
		return &api.ServiceSpec{
			Annotations: &api.Annotations{Name: name},
			Task:        &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: "app", Env: env}}},
		}
	}
	s, db, web := store.NewLocal(store.Config{}).Read(), service("db", "DB_ROOT_PASSWORD="+password), service("web")
	hidden := 0
	for path, planted := range plant.Each(web, "x"+password) {
		switch path.String() {
		case "annotations.name", "task.container.image", "task.generic.kind", "task.generic.payload.command": // they say what runs
			continue
		}
		if generic := planted.GetTask().GetGeneric(); generic.GetPayload() != nil {
			generic.Kind = model.ProcessKind
		}
		text := shown(s, db, web, planted)
		if strings.Contains(text, password) {
			t.Errorf("%s: %s", path, text)
		}
		if strings.Contains(text, "x[hidden]") {
			hidden++
		}
	}
	if hidden < 40 {
		t.Errorf("only %d fields showed the rest of their text", hidden)
	}
}
