package model_test

import (
	"testing"
	"time"

	"skep/api"
	"skep/model"
)

func TestStartDeadline(t *testing.T) {
	t.Parallel()
	const (
		container = `spec { container { healthcheck { start_period { seconds: 7200 } interval { seconds: 60 } } } }`
		process   = `spec { generic { kind: "process" payload { [type.googleapis.com/skep.v1.ProcessSpec] { health { start_period { seconds: 3600 } } } } } }`
	)
	for _, c := range []struct {
		service, task string
		want          time.Duration
	}{
		{``, `status { state: PENDING } ` + container, 10 * time.Minute},
		{``, `status { state: PREPARING }`, time.Hour},
		{``, `status { state: STARTING } ` + container, 3*time.Hour + time.Minute},
		{``, `status { state: STARTING } ` + process, 2 * time.Hour},
		{`spec { annotations { labels { key: "skep.update.deadline" value: "2m" } } }`, `status { state: STARTING } ` + container, 2 * time.Minute},
	} {
		if got := model.StartDeadline(parse(&api.Service{}, c.service), parse(&api.Task{}, c.task)); got != c.want {
			t.Errorf("service {%s}, task {%s}: got %s, want %s", c.service, c.task, got, c.want)
		}
	}
}

// A rollback in the transaction that started the update leaves the spec and the service with one version.
func TestEverySpecGetsANewVersion(t *testing.T) {
	t.Parallel()
	svc := parse(&api.Service{}, `meta { version { index: 9 } } spec_version { index: 9 } previous_spec_version { index: 4 }
		spec { task { container { image: "good" } } } previous_spec { task { container { image: "old" } } }`)
	task := &api.Task{Spec: svc.Spec.Task, SpecVersion: svc.SpecVersion, DesiredState: api.TaskState_RUNNING}
	for name, next := range map[string]*api.Service{
		"update":   model.Updated(svc, parse(&api.ServiceSpec{}, `task { container { image: "new" } }`), false, time.Time{}),
		"rollback": model.RolledBack(svc, time.Time{}, ""),
	} {
		if !model.Outdated(next, task, nil) {
			t.Errorf("after the %s to version %d, the task of version 9 counts as current", name, next.SpecVersion.Index)
		}
	}
}
