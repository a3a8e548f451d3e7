package stack

import (
	"fmt"
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/testing/plant"
	"skep/model"
	"skep/store"
)

func TestNoFieldOfAPlanOrRevisionShowsAPlantedValue(t *testing.T) {
	t.Parallel()
	const password = "horse-staple"
	service := func(name string, env ...string) *api.ServiceSpec {
		return &api.ServiceSpec{
			Annotations: &api.Annotations{Name: name},
			Task:        &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: "app", Env: env}}},
		}
	}
	s, db, web := store.NewLocal(store.Config{}).Read(), service("db", "DB_ROOT_PASSWORD="+password), service("web")
	content := func(spec *api.ServiceSpec) *skep.StackContent {
		return &skep.StackContent{Services: []*skep.StackService{{Spec: db}, {Spec: spec}}}
	}
	hidden := 0
	for path, planted := range plant.Each(web, "x"+password) {
		switch path.String() {
		case "annotations.name", "task.container.image", "task.generic.kind", "task.generic.payload.command": // they say what runs
			continue
		}
		if generic := planted.GetTask().GetGeneric(); generic.GetPayload() != nil {
			generic.Kind = model.ProcessKind
		}
		d := &deployment{request: &request{options: &skep.StackOptions{}, services: content(planted).Services}}
		planned := diffServices(s, web, planted)
		hideInFields(planned, d.confidentialValues(s, planted, web), false)
		text := fmt.Sprint(planned, compare(s, content(web), content(planted), false))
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
