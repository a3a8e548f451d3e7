package model_test

import (
	"testing"
	"time"

	"skep/api"
	"skep/model"
)

func specWithLogin(image, login string) *api.ServiceSpec {
	c := &api.ContainerSpec{Image: image, PullOptions: &api.ContainerSpec_PullOptions{RegistryAuth: login}}
	return &api.ServiceSpec{Task: &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: c}}}
}

func imageAndLogin(spec *api.ServiceSpec) string {
	c := spec.GetTask().GetContainer()
	return c.GetImage() + " " + c.GetPullOptions().GetRegistryAuth()
}

func TestRollbackIgnoresNewLogins(t *testing.T) {
	t.Parallel()
	for want, deployed := range map[string][]*api.ServiceSpec{
		"web:1 c":           {specWithLogin("web:1", "a"), specWithLogin("web:2", "b"), specWithLogin("web:2", "c")},
		"a.example/web:1 a": {specWithLogin("a.example/web:1", "a"), specWithLogin("web:2", "b"), specWithLogin("web:2", "c")},
	} {
		s := &api.Service{Spec: deployed[0]}
		for _, spec := range deployed[1:] {
			s = model.Updated(s, spec, false, time.Now())
		}
		if got := imageAndLogin(s.PreviousSpec); got != want {
			t.Errorf("the rollback target is %q, want %q", got, want)
		}
	}
	// Earlier releases and Docker left the old login in the previous spec.
	s := &api.Service{Spec: specWithLogin("web:2", "b"), PreviousSpec: specWithLogin("web:1", "a")}
	if got := imageAndLogin(model.RolledBack(s, time.Now(), "").Spec); got != "web:1 b" {
		t.Errorf("rolled back to %q", got)
	}
}

func TestNewLoginJoinsUpdateOrRollback(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		before, after api.UpdateStatus_UpdateState
		unfinished    bool
		version       uint64
	}{
		{api.UpdateStatus_UPDATING, api.UpdateStatus_UPDATING, true, 5},
		{api.UpdateStatus_PAUSED, api.UpdateStatus_UPDATING, true, 9},
		{api.UpdateStatus_ROLLBACK_STARTED, api.UpdateStatus_ROLLBACK_STARTED, false, 5},
		{api.UpdateStatus_ROLLBACK_PAUSED, api.UpdateStatus_ROLLBACK_STARTED, false, 9},
	} {
		s := model.Updated(&api.Service{
			Meta: &api.Meta{Version: &api.Version{Index: 9}}, SpecVersion: &api.Version{Index: 5},
			Spec: specWithLogin("web:2", "b"), PreviousSpec: specWithLogin("web:1", "a"),
			UpdateStatus: &api.UpdateStatus{State: test.before},
		}, specWithLogin("web:2", "c"), test.unfinished, time.Now())
		if s.UpdateStatus.GetState() != test.after || s.SpecVersion.Index != test.version || imageAndLogin(s.PreviousSpec) != "web:1 c" {
			t.Errorf("%v became %v", test.before, s)
		}
	}
}
