package plan_test

import (
	"context"
	"errors"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/stacktest"
	"skep/internal/state"
)

// withSentFiles returns a project whose service has files over the volume of ./data.
func withSentFiles(names ...string) []*skep.StackPart {
	spec := stacktest.ContainerService("app_web", "web", 1)
	spec.Annotations.Labels[state.ComposeLabel] = "true"
	c := spec.Task.GetContainer()
	c.Mounts = []*api.Mount{{Type: api.Mount_VOLUME, Source: "app_files.data", Target: "/data", VolumeOptions: ownVolume()}}
	var parts []*skep.StackPart
	for _, name := range names {
		file := &api.FileTarget{Name: "/data/" + name, Uid: "0", Gid: "0"}
		c.Configs = append(c.Configs, &api.ConfigReference{ConfigName: name, Target: &api.ConfigReference_File{File: file}})
		parts = append(parts, stacktest.ConfigPart(name, "x"))
	}
	return append(parts, stacktest.ServicePart(spec))
}

func TestSentFileOverAWrittenOne(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 1)
	var unreachable error
	f.AskNode = func(_ context.Context, _ string, request *skep.NodeTakeInventory) (*skep.VolumeReport, error) {
		if unreachable != nil {
			return nil, unreachable
		}
		for _, file := range request.Files {
			file.HasContent = file.Path == "orders"
		}
		return &skep.VolumeReport{Files: request.Files}, nil
	}
	f.MustApply(withSentFiles("README")...)
	plan := f.MustPlan(withSentFiles("README", "notes", "orders")...)
	if len(plan.Losses) != 1 || plan.Losses[0].Name != "app_files.data/orders" {
		t.Errorf("got the losses %v, want one for orders", plan.Losses)
	}
	stacktest.ExpectWarning(t, plan, "")

	f.MustApply(withSentFiles("README", "notes", "orders")...)
	stacktest.ExpectWarning(t, f.MustPlan(withSentFiles("README", "notes")...), "/data/orders, so the service finds what was written")
	stacktest.ExpectWarning(t, f.MustPlan(withSentFiles("README", "orders")...), "/data/notes; an empty file of that name stays")

	unreachable = errors.New("down")
	stacktest.ExpectWarning(t, f.MustPlan(withSentFiles("README", "notes")...), "its own file of that name again, or else an empty one")
	stacktest.ExpectWarning(t, f.MustPlan(withSentFiles("README", "new", "notes", "orders")...), "sending /data/new may hide")
}

func TestNewFolderVolumeIsCreatedWithItsLayout(t *testing.T) {
	t.Parallel()
	f, parts := stacktest.New(t, 1), withSentFiles()
	service := parts[0].GetService()
	service.FolderLayouts = []*skep.FolderLayout{{Volume: "app_files.data", Directories: []*skep.FolderLayout_Directory{{Path: ".", Mode: 0o777}}}}
	stacktest.ExpectWarning(t, f.MustPlan(parts...), "starts without the owner, mode and empty folders")

	f.Report("n0")
	var created []*skep.FolderLayout
	f.AskNode = func(_ context.Context, _ string, request *skep.NodeTakeInventory) (*skep.VolumeReport, error) {
		created = append(created, request.NewFolders...)
		return &skep.VolumeReport{}, nil // as release 0.4.0 replies
	}
	create := func() []string {
		r := f.Request(parts)
		p, err := f.Predict(t.Context(), r)
		if err != nil {
			t.Fatal(err)
		}
		return f.CreateFolders(t.Context(), r, p)
	}
	if warnings := create(); len(created) != 1 || created[0].Stack != "app" || len(warnings) != 1 {
		t.Errorf("the node was asked for %v, with the warnings %q", created, warnings)
	}
	if m := f.MustApply(parts...).Services[0].Spec.Task.GetContainer().Mounts[0]; !m.VolumeOptions.Nocopy {
		t.Errorf("the image can change the mode of %v", m)
	}
	if create(); len(created) != 1 {
		t.Errorf("an existing volume was created again: %v", created)
	}
	service.FolderLayouts = nil
	if plan := f.MustPlan(parts...); plan.GetChanged() {
		t.Errorf("a checkout with another mode plans %v", plan)
	}
}
