package csi

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/model"
	"skep/plugin"
	"skep/plugin/plugintest"
	"skep/store"
	"skep/store/loop"
)

func TestVolumeLifecycle(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	driver := plugintest.Start(t, dir, "dir", "leader")
	s := newSwarm(t, dir)
	v := volume("data", "dir")
	v.Spec.Secrets = []*api.VolumeSecret{{Key: "password", Secret: "s"}}
	s.put(node("a", "dir"), &api.Secret{Id: "s", Spec: &api.SecretSpec{Annotations: &api.Annotations{Name: "s"}, Data: []byte("x")}}, v)
	s.mustRunEffects()
	if got := s.volume("data").GetVolumeInfo().GetVolumeId(); got != "id of data" {
		t.Errorf("the volume was created as %q", got)
	}

	s.put(task("t", "a", "data", api.TaskState_ASSIGNED))
	change(s, "data", func(v *api.Volume) { v.PublishStatus = []*api.VolumePublishStatus{{NodeId: "a"}} })
	s.mustRunEffects()
	want := &api.VolumePublishStatus{NodeId: "a", State: api.VolumePublishStatus_PUBLISHED,
		PublishContext: map[string]string{"device": "sd of machine a", model.CSINodeIDKey: "machine a"}}
	if got := model.PublishedTo(s.volume("data"), "a"); !proto.Equal(got, want) {
		t.Errorf("published as %v, want %v", got, want)
	}

	// The node's CSI ID must remain known after the node is removed.
	s.write(func(tx *store.Tx) error { return tx.Remove(store.KindNode, "a") })
	s.mustRunEffects()
	if on := driver.Attached("id of data"); len(on) > 0 {
		t.Errorf("the volume is still attached to %v", on)
	}
	change(s, "data", func(v *api.Volume) { v.PendingDelete = true })
	s.mustRunEffects()
	if v := s.volume("data"); v != nil {
		t.Errorf("the volume was not deleted: %v", v)
	}
	calls := []string{"CreateVolume", "ControllerPublishVolume machine a", "ControllerUnpublishVolume machine a", "DeleteVolume"}
	if got := driver.Calls(); !slices.Equal(got, calls) {
		t.Errorf("the driver was asked for %q, want %q", got, calls)
	}
}

func (s *swarm) mustRunEffects() {
	s.Helper()
	if errs := s.runEffects(); len(errs) > 0 {
		s.Fatal(errs)
	}
}

// A driver error stays on the volume until the operation succeeds.
func TestVolumeReportsDriverErrors(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := newSwarm(t, dir)
	driver := plugintest.Start(t, dir, "dir", "leader")
	attached := volume("attached", "dir")
	attached.VolumeInfo = &api.VolumeInfo{VolumeId: "x"}
	attached.PublishStatus = []*api.VolumePublishStatus{{NodeId: "a"}}
	lonely := proto.CloneOf(attached)
	lonely.Id, lonely.Spec.Annotations.Name, lonely.PublishStatus[0].NodeId = "lonely", "lonely", "b"
	deleted := volume("deleted", "dir")
	deleted.VolumeInfo, deleted.PendingDelete = &api.VolumeInfo{VolumeId: "y"}, true
	s.put(node("a", "dir"), node("b"), task("t", "a", "attached", api.TaskState_ASSIGNED), task("u", "b", "lonely", api.TaskState_ASSIGNED),
		attached, lonely, deleted, volume("created", "dir"), volume("nowhere", "gone"), volume("liar", "dir"))
	for _, call := range []string{"CreateVolume", "ControllerPublishVolume", "DeleteVolume"} {
		driver.Fault(call, plugintest.Refuse("out of order"))
	}
	s.runEffects()
	for id, want := range map[string]string{
		"attached": "driver dir, ControllerPublishVolume: out of order",
		"created":  "driver dir, CreateVolume: out of order",
		"deleted":  "driver dir, DeleteVolume: out of order",
		"nowhere":  "plugin gone not found",
		"lonely":   "does not run on the node",
	} {
		if got := s.volume(id).GetPublishStatus()[0].GetMessage(); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", id, got, want)
		}
	}
	for _, call := range []string{"CreateVolume", "ControllerPublishVolume", "DeleteVolume"} {
		driver.Fault(call, nil)
	}
	for _, id := range []string{"attached", "created", "deleted", "liar"} {
		err := syncEffect{volume: id}.Do(t.Context(), s.store) // no driver at all
		if err == nil {
			t.Errorf("%s succeeded without a driver", id)
		}
		err = s.syncEffect(dir, id)
		if (err != nil) != (id == "liar") {
			t.Errorf("%s: %v", id, err)
		}
	}
	if got := s.volume("attached").GetPublishStatus(); got[0].GetMessage() != "" || got[0].GetState() != api.VolumePublishStatus_PUBLISHED {
		t.Errorf("attached: %v", got)
	}
	if got := s.volume("created").GetPublishStatus(); len(got) > 0 {
		t.Errorf("created: %v", got)
	}
	if got := s.volume("liar"); got.GetVolumeInfo() != nil || !strings.Contains(got.GetPublishStatus()[0].GetMessage(), "has no volume ID") {
		t.Errorf("a volume without an ID is %v", got)
	}
}

// If a volume is removed during CreateVolume, its new storage is deleted.
func TestVolumeRemovedDuringCreateIsDeleted(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	driver := plugintest.Start(t, dir, "dir", "leader")
	s := newSwarm(t, dir)
	s.put(volume("data", "dir"))
	driver.Fault("CreateVolume", func(context.Context) error {
		change(s, "data", func(v *api.Volume) { v.PendingDelete = true })
		return nil
	})
	s.mustRunEffects()
	if v := s.volume("data"); v != nil {
		t.Errorf("the volume was not deleted: %v", v)
	}
	if got, want := driver.Calls(), []string{"CreateVolume", "DeleteVolume"}; !slices.Equal(got, want) {
		t.Errorf("the driver was asked for %q, want %q", got, want)
	}
}

// Removing a volume must not leak storage if the CreateVolume response was lost.
func TestVolumeIsDeletedAfterLostCreateResponse(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		fails plugintest.Fault
		calls []string
	}{
		"no answer": {func(context.Context) error { return status.Error(codes.Unavailable, "the line is cut") }, []string{"CreateVolume", "CreateVolume", "DeleteVolume"}},
		"refused":   {plugintest.Refuse("no such size"), []string{"CreateVolume", "CreateVolume"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			driver := plugintest.Start(t, dir, "dir", "leader")
			s := newSwarm(t, dir)
			s.put(volume("data", "dir"))
			driver.Fault("CreateVolume", test.fails)
			s.runEffects()
			if name == "no answer" {
				driver.Fault("CreateVolume", nil)
			}
			change(s, "data", func(v *api.Volume) { v.PendingDelete = true })
			s.mustRunEffects()
			if v := s.volume("data"); v != nil {
				t.Errorf("the volume was not deleted: %v", v)
			}
			if got := driver.Calls(); !slices.Equal(got, test.calls) {
				t.Errorf("the driver was asked for %q, want %q", got, test.calls)
			}
		})
	}
}

func (s *swarm) syncEffect(dir, id string) error {
	s.settle()
	return syncEffect{drivers: plugin.Finder{Dir: plugin.Dir(dir)}, volume: id}.Do(s.Context(), s.store)
}

// A failed operation is retried after a backoff. Different work has a different key, so it does not
// wait for that backoff.
func TestEffectKeyDependsOnNodeAndDriverID(t *testing.T) {
	t.Parallel()
	s := newSwarm(t, t.TempDir())
	v := volume("data", "dir")
	v.VolumeInfo = &api.VolumeInfo{VolumeId: "data"}
	v.Spec.AccessMode = &api.VolumeAccessMode{Scope: api.VolumeAccessMode_MULTI_NODE, Sharing: api.VolumeAccessMode_ALL}
	v.PublishStatus = []*api.VolumePublishStatus{{NodeId: "a"}}
	s.put(node("a"), node("b", "dir"), task("t", "a", "data", api.TaskState_ASSIGNED), task("u", "b", "data", api.TaskState_ASSIGNED), v)
	last := "" // the previous operation
	for _, step := range []struct {
		name   string
		change func(*api.Volume)
		other  bool
	}{
		{"the first", func(*api.Volume) {}, true},
		{"driver error", func(v *api.Volume) {
			v.PublishStatus = []*api.VolumePublishStatus{{NodeId: "a", Message: "out of order"}}
		}, false},
		{"another node", func(v *api.Volume) {
			v.PublishStatus = append(v.PublishStatus[:1:1], &api.VolumePublishStatus{NodeId: "b"})
		}, true},
		{"CSI ID of the first node", func(v *api.Volume) {
			publishContext := map[string]string{model.CSINodeIDKey: "machine a"}
			v.PublishStatus = []*api.VolumePublishStatus{{NodeId: "a", PublishContext: publishContext}, v.PublishStatus[1]}
		}, true},
	} {
		change(s, "data", step.change)
		effects := s.settle()
		if len(effects) == 0 {
			t.Fatalf("%s: no driver operation was planned", step.name)
		}
		_, op := effects[len(effects)-1].Key()
		other := op != last
		if other != step.other {
			t.Errorf("%s: other work is %v, want %v", step.name, other, step.other)
		}
		last = op
	}
}

func TestHungDriverBlocksOnlyItsVolumes(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	hangs := plugintest.Start(t, dir, "hangs", "leader")
	createRequested := make(chan struct{}, 2)
	hangs.Fault("CreateVolume", func(ctx context.Context) error {
		createRequested <- struct{}{}
		return plugintest.Hang(ctx)
	})
	plugintest.Start(t, dir, "dir", "leader")
	s := newSwarm(t, dir)
	s.put(volume("stuck1", "hangs"), volume("stuck2", "hangs"))
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = s.runner.Run(ctx) }) // it never fails
	defer running.Wait()
	defer cancel()

	_, changes := s.store.Subscribe(1000, store.KindKey(store.KindVolume))
	defer changes.Close()
	<-createRequested
	<-createRequested // both calls are in flight
	s.put(volume("data", "dir"))
	for s.volume("data").GetVolumeInfo() == nil {
		<-changes.Ready()
		changes.Take()
	}
	if s.volume("stuck1").GetVolumeInfo() != nil {
		t.Error("a volume was created before the driver responded")
	}
}

func TestRemovalAfterFailedCreate(t *testing.T) {
	t.Parallel()
	for code, refused := range map[codes.Code]bool{codes.ResourceExhausted: true, codes.InvalidArgument: true, codes.Internal: false, codes.DataLoss: false} {
		dir := t.TempDir()
		plugintest.Start(t, dir, "dir", "leader").Fault("CreateVolume", func(context.Context) error { return status.Error(code, "no") })
		s := newSwarm(t, dir)
		s.put(volume("data", "dir:latest"))
		effect := syncEffect{drivers: plugin.Finder{Dir: plugin.Dir(dir)}, volume: "data"}
		if err := effect.Do(t.Context(), s.store); err == nil || errors.Is(err, loop.ErrRefused) != refused {
			t.Errorf("%v: create returned %v", code, err)
		}
		change(s, "data", func(v *api.Volume) { v.PendingDelete = true })
		// After an unknown outcome the storage may exist, so the record must stay.
		if err := effect.Do(t.Context(), s.store); (s.volume("data") == nil) != refused {
			t.Errorf("%v: after removal the volume is %v, error %v", code, s.volume("data"), err)
		}
	}
}
