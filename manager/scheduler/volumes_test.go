package scheduler

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"skep/api"
	"skep/model"
	"skep/store"
	"skep/store/storetest"
)

func TestVolumeViewMatchesRebuild(t *testing.T) {
	t.Parallel()
	storetest.CheckView(t, func() store.View { return &view{} }, storetest.AnyWrite, anyVolume, anyPlacement, anyRequest)
}

// anyVolume makes, changes or removes one of three volumes.
func anyVolume(t *rapid.T, tx *store.Tx) {
	id := rapid.SampledFrom([]string{"v1", "v2", "v3"}).Draw(t, "volume")
	old, ok := tx.Volumes.Get(id)
	v := &api.Volume{Id: id, Meta: old.GetMeta(), Spec: &api.VolumeSpec{
		Annotations: &api.Annotations{Name: "the " + id},
		Group:       rapid.SampledFrom([]string{"", "g", "h"}).Draw(t, "group"),
		AccessMode:  &api.VolumeAccessMode{Scope: api.VolumeAccessMode_Scope(rapid.IntRange(0, 1).Draw(t, "scope")), Sharing: api.VolumeAccessMode_Sharing(rapid.IntRange(0, 3).Draw(t, "sharing"))},
	}}
	var err error
	switch {
	case !ok:
		err = tx.Create(v)
	case rapid.Bool().Draw(t, "remove"):
		err = tx.Delete(old)
	default:
		err = tx.Update(v)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// anyPlacement assigns an unassigned task to a node, with a volume that may not exist.
func anyPlacement(t *rapid.T, tx *store.Tx) {
	for task := range tx.Tasks.All() {
		if task.GetNodeId() != "" {
			continue
		}
		task = model.Shallow(task)
		task.NodeId = rapid.SampledFrom([]string{"node1", "node2"}).Draw(t, "node")
		task.Status = &api.TaskStatus{State: api.TaskState_ASSIGNED}
		task.Volumes = []*api.VolumeAttachment{{Id: rapid.SampledFrom([]string{"v1", "v2", "v4"}).Draw(t, "volume"), Target: "/data"}}
		if err := tx.Update(task); err != nil {
			t.Fatal(err)
		}
		return
	}
}

// anyRequest creates a pending task that needs volumes, with or without a preassigned node.
func anyRequest(t *rapid.T, tx *store.Tx) {
	for task := range tx.Tasks.All() {
		if task.GetStatus().GetState() >= api.TaskState_ASSIGNED {
			continue
		}
		task = model.Shallow(task)
		task.NodeId = rapid.SampledFrom([]string{"", "node1"}).Draw(t, "node")
		task.Status = &api.TaskStatus{State: api.TaskState_PENDING}
		var mounts []*api.Mount
		for i, source := range rapid.SliceOfN(rapid.SampledFrom([]string{"the v1", "the v2", "group:g"}), 0, 3).Draw(t, "sources") {
			mounts = append(mounts, &api.Mount{Type: api.Mount_CLUSTER, Source: source, Target: fmt.Sprint("/", i)})
		}
		task.Spec = &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{Mounts: mounts}}}
		if err := tx.Update(task); err != nil {
			t.Fatal(err)
		}
		return
	}
}

// String formats the volume state for failure messages.
func (v *volumes) String() string {
	var b strings.Builder
	for _, id := range slices.Sorted(maps.Keys(v.byID)) {
		vol := v.byID[id]
		fmt.Fprintf(&b, "volume %s version %d", id, vol.object.GetMeta().GetVersion().GetIndex())
		for _, n := range slices.SortedFunc(maps.Keys(vol.users), func(a, b *node) int { return strings.Compare(a.id, b.id) }) {
			fmt.Fprintf(&b, " %s %v", n.id, vol.users[n])
		}
		b.WriteByte('\n')
	}
	for _, source := range slices.Sorted(maps.Keys(v.bySource)) {
		fmt.Fprintf(&b, "source %s", source)
		for _, vol := range v.bySource[source] {
			fmt.Fprintf(&b, " %s", vol.id)
		}
		b.WriteByte('\n')
	}
	for _, source := range slices.Sorted(maps.Keys(v.waiters)) {
		classes := map[string]bool{}
		for _, c := range v.waiters[source].classes {
			classes[c.key] = true
		}
		fmt.Fprintf(&b, "asked for %s by %q and %q\n", source, slices.Sorted(maps.Keys(classes)), sorted(v.waiters[source].pinned))
	}
	return b.String()
}
