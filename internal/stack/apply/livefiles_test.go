package apply_test

import (
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/copiedfiles"
	"skep/internal/stack/stacktest"
	"skep/internal/state"
)

func TestWhenAServiceGetsItsLiveFile(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 1)
	for _, step := range []struct {
		name, content  string
		onNode, isLive bool
	}{
		{name: "a deploy of a copy", content: "one"},
		{name: "the same file on the node", content: "one", onNode: true},
		{name: "a changed file on the node", content: "two", onNode: true, isLive: true},
		{name: "the same file from elsewhere", content: "two", isLive: true},
		{name: "a changed file from elsewhere", content: "three"},
		{name: "that file on the node", content: "three", onNode: true, isLive: true},
	} {
		spec := stacktest.ContainerService("app_web", "web", 1)
		spec.Annotations.Labels[state.ComposeLabel] = "true"
		file := &api.ConfigReference_File{File: &api.FileTarget{Name: "/x", Uid: "0", Gid: "0", Mode: 0o444}}
		spec.Task.GetContainer().Configs = []*api.ConfigReference{{ConfigName: "app_users", Target: file}}
		part := stacktest.ServicePart(spec)
		part.GetService().Mounts = &skep.ServiceMounts{}
		if step.onNode {
			part.GetService().Mounts.LiveFiles = []*skep.LiveFile{{NodeId: "a", Path: "/srv/app/users", Target: "/x"}}
		}
		deployed := f.MustApply(stacktest.ConfigPart("app_users", step.content), part).Services[0].Spec
		next := &api.Task{NodeId: "a", Spec: deployed.Task, ServiceAnnotations: deployed.Annotations}
		isLive := len(copiedfiles.OfferedTo(f.Store.Read(), next)) > 0
		if isLive != step.isLive {
			t.Errorf("after %s: the next task has the live file: %v", step.name, isLive)
		}
	}
}
