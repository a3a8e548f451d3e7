package stack

import (
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/store"
)

func TestOldEnginesAreNamedForSecurityOptions(t *testing.T) {
	t.Parallel()
	s := store.NewLocal(store.Config{})
	err := s.Update(t.Context(), func(tx *store.Tx) error {
		for host, version := range map[string]string{"old": "20.10.24+dfsg1", "new": "25.0.0", "process": "0.3.0"} {
			description := &api.NodeDescription{Hostname: host, Engine: &api.EngineDescription{EngineVersion: version}}
			if err := tx.Create(&api.Node{Id: host, Spec: &api.NodeSpec{}, Description: description}); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	c := &api.ContainerSpec{Privileges: &api.Privileges{}}
	spec := &api.ServiceSpec{Task: &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: c}}}
	r := &request{options: &skep.StackOptions{}}
	if got := r.composeWarnings(s.Read(), nil, spec); len(got) > 0 {
		t.Errorf("without options, got %q", got)
	}
	c.Privileges.NoNewPrivileges = true
	if got := r.composeWarnings(s.Read(), nil, spec); len(got) != 1 || !strings.Contains(got[0], "no effect on old:") {
		t.Errorf("got %q, want a warning about the node old", got)
	}
}
