package docker_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"skep/agent/exec"
	"skep/agent/exec/exectest"
	"skep/api"
)

func TestSecretAndConfigMounts(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	task := m.task("show", "/run/secrets/password", "/etc/web/conf", "/plain")
	spec := task.GetSpec().GetContainer()
	spec.Env = []string{"SLOT={{.Task.Slot}}"}
	spec.Secrets = []*api.SecretReference{{
		SecretId: "s1", SecretName: "db", Target: &api.SecretReference_File{File: &api.FileTarget{Name: "password", Uid: "7", Gid: "8", Mode: 0o440}},
	}}
	spec.Configs = []*api.ConfigReference{
		{ConfigId: "c1", ConfigName: "conf", Target: &api.ConfigReference_File{File: &api.FileTarget{Name: "/etc/web/conf", Mode: 0o444}}},
		{ConfigId: "c2", ConfigName: "plain", Target: &api.ConfigReference_File{File: &api.FileTarget{Name: "plain"}}},
	}
	c := start(t, m.open(t), task, exectest.Dependencies{
		Secrets: map[string]*api.Secret{"s1": {Spec: &api.SecretSpec{Data: []byte("hunter2")}}},
		Configs: map[string]*api.Config{
			"c1": {Spec: &api.ConfigSpec{Templating: &api.Driver{Name: "golang"}, Data: []byte(`{{.Service.Name}} {{env "SLOT"}} {{secret "password"}}`)}},
			"c2": {Spec: &api.ConfigSpec{Data: []byte("{{as it is}}")}},
		},
	})
	seen := lines(t, c)
	for _, want := range []string{
		"SLOT=2\n",
		"/run/secrets/password -r--r----- 7 8 hunter2 <nil>\n",
		"/etc/web/conf -r--r--r-- 0 0 web 2 hunter2 <nil>\n",
		"/plain -r-------- 0 0 {{as it is}} <nil>\n",
	} {
		if !strings.Contains(seen, want) {
			t.Errorf("the container printed %q, want %q in it", seen, want)
		}
	}
	if err := c.Wait(t.Context()); err != nil {
		t.Fatalf("wait: %v", err)
	}
	if left, err := os.ReadDir(m.config.FilesDir); err != nil || len(left) != 0 {
		t.Errorf("the files of a task that has ended: got %v, %v; want none", left, err)
	}
}

func TestMissingSecretSkipsPull(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	task := m.task("run")
	task.GetSpec().GetContainer().Secrets = []*api.SecretReference{{SecretId: "s1", SecretName: "db"}}
	c := control(t, m.open(t), task, exectest.Dependencies{})
	if err := c.Prepare(t.Context()); err == nil || exec.IsTemporary(err) || !strings.Contains(err.Error(), "secret db") {
		t.Errorf("prepare: got %v, want a final error about secret db", err)
	}
}

func TestClusterVolumeMount(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	task := m.task("show", "/data/web/file")
	task.GetSpec().GetContainer().Mounts = []*api.Mount{{Type: api.Mount_CLUSTER, Source: "group:fast", Target: "/data/{{.Service.Name}}"}}
	task.Volumes = []*api.VolumeAttachment{{Id: "v1", Source: "group:fast", Target: "/data/{{.Service.Name}}"}}
	e := m.open(t)
	if err := control(t, e, task, exectest.Dependencies{}).Prepare(t.Context()); !exec.IsTemporary(err) {
		t.Errorf("prepare without the volume: got %v, want an error for now", err)
	}
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "file"), []byte("content"), 0o600); err != nil {
		t.Fatal(err)
	}
	seen := lines(t, start(t, e, task, exectest.Dependencies{Volumes: map[string]string{"v1": dir}}))
	if want := "/data/web/file -rw------- 0 0 content <nil>\n"; !strings.Contains(seen, want) {
		t.Errorf("the container printed %q, want %q in it", seen, want)
	}
}
