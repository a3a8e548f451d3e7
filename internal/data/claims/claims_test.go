package claims_test

import (
	"slices"
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/health/insight"
	"skep/internal/state"
	"skep/manager/allocator"
	"skep/manager/orchestrator"
	"skep/manager/scheduler"
	"skep/store"
	"skep/store/loop/looptest"
	"skep/store/storetest"
)

// The placement rules are tested as text, in manager/scheduler/testdata/localdata.txt.

func TestMounts(t *testing.T) {
	t.Parallel()
	volume := func(source, driver string, options map[string]string) *api.Mount {
		return &api.Mount{Type: api.Mount_VOLUME, Source: source,
			VolumeOptions: &api.Mount_VolumeOptions{DriverConfig: &api.Driver{Name: driver, Options: options}}}
	}
	for name, c := range map[string]struct {
		mount *api.Mount
		want  string
	}{
		"named":          {volume("data", "", nil), "data"},
		"on a host path": {volume("data", "local", map[string]string{"type": "none", "o": "bind", "device": "/srv"}), "data"},
		"templated":      {volume("{{.Service.Name}}-{{.Task.Slot}}", "", nil), "db-2"},
		"anonymous":      {volume("", "", nil), ""},
		"other driver":   {volume("data", "rexray", nil), ""},
		"NFS":            {volume("data", "local", map[string]string{"type": "nfs4"}), ""},
		"CIFS":           {volume("data", "", map[string]string{"type": "cifs"}), ""},
		"any server":     {volume("data", "", map[string]string{"o": "rw,addr=10.0.0.1"}), ""},
		"task name":      {volume("{{.Task.Name}}", "", nil), ""},
		"part of the ID": {volume("v-{{slice .Task.ID 0 8}}", "", nil), ""},
		"bind":           {&api.Mount{Type: api.Mount_BIND, Source: "/runner"}, "/runner"},
		"read-only bind": {&api.Mount{Type: api.Mount_BIND, Source: "/srv", Readonly: true}, ""},
		"socket":         {&api.Mount{Type: api.Mount_BIND, Source: "/run/docker.sock"}, ""},
	} {
		svc := &api.Service{Spec: &api.ServiceSpec{
			Annotations: &api.Annotations{Name: "db", Labels: map[string]string{state.LocalDataLabel: "move"}},
		}}
		container := &api.ContainerSpec{Mounts: []*api.Mount{c.mount}}
		task := &api.Task{Slot: 2, Spec: &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: container}}}
		var got string
		for _, m := range claims.Mounts(svc, task) {
			got += m.Source
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestIndexIsAView(t *testing.T) {
	t.Parallel()
	storetest.CheckView(t, func() store.View { return &claims.Index{} })
}

// An older leader or a Docker manager writes no claims, and may move tasks without updating them.
func TestNewLeaderSeedsAndCorrectsClaims(t *testing.T) {
	t.Parallel()
	c := looptest.New(orchestrator.Loop(), allocator.Loop(), scheduler.Loop())
	c.Draw(t, "node a\nnode b\nservice db replicas=2 local=data\ntask t1 RUNNING\ntask t2 RUNNING\nsettle")
	c.Do(t, func(tx *store.Tx) error {
		first := state.VolumeClaimID(&skep.VolumeClaim{Source: "data", Service: "db", Slot: 1})
		return tx.Remove(store.KindResource, first)
	})
	c.Draw(t, "task t2 a RUNNING\nlead\nsettle")
	for _, want := range []string{"db.1 claims data on a\n", "db.2 claims data on a\n", "db.2 left data on b\n"} {
		if !strings.Contains(c.Text(), want) {
			t.Errorf("want %q in:\n%s", want, c.Text())
		}
	}
	settled := slices.Collect(c.Store.Read().Resources.All())
	c.Draw(t, "lead\nsettle")
	if !slices.Equal(settled, slices.Collect(c.Store.Read().Resources.All())) {
		t.Error("a second election wrote claims")
	}
}

func TestRedeployWaitsForTheRemovedTaskOnItsVolume(t *testing.T) {
	t.Parallel()
	c := looptest.New(orchestrator.Loop(), allocator.Loop(), scheduler.Loop())
	c.Draw(t, "node a\nnode b\nservice old local=data\ntask t1 RUNNING\nremove service old\nservice new local=data\nsettle")
	next, _ := c.Store.Read().Tasks.Get("t2")
	e := insight.ExplainTask(c.Now(), c.Store.Read(), next)
	if next.GetNodeId() != "" || !strings.Contains(e.Verdict, "waiting for an earlier task to stop on node a") {
		t.Errorf("%s\n%s", e.Verdict, c.Text())
	}
	c.Draw(t, "task t1 SHUTDOWN\nsettle")
	if next, _ = c.Store.Read().Tasks.Get("t2"); next.GetNodeId() != "a" {
		t.Error(c.Text())
	}
}
