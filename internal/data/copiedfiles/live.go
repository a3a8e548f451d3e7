package copiedfiles

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// This file lets a task mount a file of its node in place of the copy in its spec. The spec keeps the copy, so a changed
// file is an update, each revision has the content, and the service can run on any machine.

// OfferedTo returns the files that t is to mount if its node still has them. A one-off task gets those of its service.
func OfferedTo(s *store.Snapshot, t *api.Task) []*skep.LiveFile {
	configs := t.GetSpec().GetContainer().GetConfigs()
	if len(configs) == 0 {
		return nil
	}
	service := t.GetServiceAnnotations()
	name := cmp.Or(service.GetLabels()[state.OneOffLabel], service.GetName())
	record, _ := collection.ServiceMounts().Get(s, state.ServiceMountsID(name))
	return slices.DeleteFunc(record.GetLiveFiles(), func(f *skep.LiveFile) bool {
		isItsCopy := func(c *api.ConfigReference) bool {
			return c.ConfigId == f.ConfigId && c.GetFile().GetName() == f.Target
		}
		return f.NodeId != t.GetNodeId() || !slices.ContainsFunc(configs, isItsCopy)
	})
}

// MountLive returns t as its node gets it, with a bind mount for each of its [state.LiveFiles]. It does not modify t.
func MountLive(t *api.Task) *api.Task {
	paths := state.LiveFiles(t)
	if len(paths) == 0 {
		return t
	}
	sent := model.Shallow(t)
	sent.Spec = proto.CloneOf(t.Spec)
	container := sent.Spec.GetContainer()
	var copied []*api.ConfigReference
	for _, c := range container.Configs {
		target := c.GetFile().GetName()
		if source, isLive := paths[target]; isLive {
			container.Mounts = append(container.Mounts, &api.Mount{Type: api.Mount_BIND, Source: source, Target: target, Readonly: true})
		} else {
			copied = append(copied, c)
		}
	}
	container.Configs = copied
	return sent
}

// CopiedInto returns those of [UsedBy] that the latest task of svc does not mount as live files. tasks are those of svc.
func CopiedInto(svc *api.Service, tasks []*api.Task) []string {
	prepared := slices.DeleteFunc(slices.Clone(tasks), func(t *api.Task) bool { return t.GetStatus().GetState() <= api.TaskState_ASSIGNED })
	if len(prepared) == 0 {
		return UsedBy(svc)
	}
	latest := slices.MaxFunc(prepared, model.ByCreation)
	paths, isLive := state.LiveFiles(latest), map[string]bool{}
	for _, c := range latest.GetSpec().GetContainer().GetConfigs() {
		isLive[c.ConfigId] = paths[c.GetFile().GetName()] != ""
	}
	return slices.DeleteFunc(UsedBy(svc), func(id string) bool { return isLive[id] })
}
