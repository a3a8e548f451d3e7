package plan_test

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/stacktest"
	"skep/model"
	"skep/store"
)

func TestOnlyTheSameSettingsSuggestARenamedFolder(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		edit func(*skep.StackService)
		twin bool
	}{
		"another tag":     {func(s *skep.StackService) { s.Spec.Task.GetContainer().Image = "db:2" }, true},
		"other variables": {newLevel, false},
		"another command": {func(s *skep.StackService) { s.Spec.Task.GetContainer().Args = []string{"serve"} }, false},
		"another volume":  {mounting(api.Mount_VOLUME, "app_data", "/data"), false},
		"another port": {func(s *skep.StackService) {
			s.Spec.Endpoint = &api.EndpointSpec{Ports: []*api.PortConfig{{PublishedPort: 81, TargetPort: 80, PublishMode: api.PortConfig_HOST}}}
		}, false},
		"another host": {func(s *skep.StackService) {
			s.Spec.Annotations.Labels["traefik.enable"] = "true"
			s.Spec.Annotations.Labels["traefik.http.routers.app.rule"] = "Host(`app.example`)"
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := stacktest.New(t, 1)
			other := proto.CloneOf(imageDB().GetService().Spec)
			other.Annotations.Name, other.Annotations.Labels[model.StackLabel] = "wiki_db", "wiki"
			if err := f.Store.Update(t.Context(), func(tx *store.Tx) error { return tx.Create(&api.Service{Id: "other", Spec: other}) }); err != nil {
				t.Fatal(err)
			}
			plan := f.MustPlan(imageDB(uninspected, c.edit))
			twin := strings.Contains(plan.String(), "already run as the stack wiki")
			if twin != c.twin || len(plan.Problems) > 0 {
				t.Errorf("got the plan %v", plan)
			}
		})
	}
}
