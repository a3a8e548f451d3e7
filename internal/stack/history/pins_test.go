package history_test

import (
	"slices"
	"testing"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/backuptest"
	"skep/internal/stack/history"
	"skep/internal/state"
	"skep/model"
	"skep/store/revision"
)

func TestRollbackKeepsAServiceWithItsData(t *testing.T) {
	t.Parallel()
	const reader = "web b /conf:ro node.id==b " + state.ComposeLabel + "=true"
	for name, c := range map[string]struct {
		now     string
		arrange func(*backuptest.Swarm)
		want    string
	}{
		"restored":                  {now: "web b /files node.id==b", want: "b"},
		"moved, without its pin":    {now: "web b data", want: "b"},
		"pinned away from the data": {now: "web a data node.id==b", want: "a"},
		"started without the data":  {now: "web a data node.id==b", arrange: func(s *backuptest.Swarm) { s.FailOver("a", "b") }, want: "a"},
		"data of another stack":     {now: "web b /files:ro node.id==b; other b /files", want: "a"},
		"a reader":                  {now: reader, want: "a"},
		"a reader of a lost node":   {now: reader, arrange: func(s *backuptest.Swarm) { s.Lose("a") }, want: "b"},
	} {
		s := backuptest.New(t, c.now)
		if c.arrange != nil {
			c.arrange(s)
		}
		web, _ := s.Store.Read().Services.Named("web")
		spec := model.Shallow(web.Spec)
		spec.Task = &api.TaskSpec{Runtime: spec.Task.Runtime, Placement: &api.Placement{Constraints: []string{"node.id==a"}}}
		content := &skep.StackContent{Services: []*skep.StackService{{Spec: spec}}}
		if err := revision.Add(t.Context(), s.Store, "app", &skep.StackRevision{RecordId: "first"}, content); err != nil {
			t.Fatal(err)
		}
		server, sent := &history.Server{Store: s.Store, Now: time.Now}, &sentParts{}
		if err := server.ReadRevision(&skep.ReadStackRevisionRequest{Stack: "app", Number: 1}, sent); err != nil {
			t.Fatal(err)
		}
		if got := sent.parts[1].GetService().Spec.Task.Placement.Constraints; !slices.Equal(got, []string{"node.id==" + c.want}) {
			t.Errorf("%s: got %q, want node %s", name, got, c.want)
		}
	}
}
