package claims

import (
	"cmp"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/imagevolume"
	"skep/internal/state"
	"skep/model"
	"skep/model/template"
	"skep/store"
)

// Mount is data that a task keeps on its node.
type Mount struct {
	// Source is the name of the volume or the path of the bind mount. Its templates are expanded,
	// except those that describe the node.
	Source string
	// perSlot means that every slot has a source of its own.
	perSlot bool
}

// Mounts returns the mounts of t that get claims, according to the specs alone: see also [Index.Mounts]. These are the
// local volumes, and the writable folders if svc has a local-data label or lists the folder for backups. For example, a
// bind mount of /srv/data in a service without labels gets no claim, so the task may fail over to a node without those
// files. The result is empty if svc is global or nil.
func Mounts(svc *api.Service, t *api.Task) []Mount {
	if svc == nil || model.IsGlobal(svc.GetSpec()) {
		return nil
	}
	labelled := state.LocalDataPolicyOf(svc.GetSpec().GetAnnotations()) != ""
	var mounts []Mount
	for _, m := range t.GetSpec().GetContainer().GetMounts() {
		kind := KindOf(svc, m)
		isClaimedFolder := kind == Folder && !m.GetReadonly() && (labelled || Listed(svc, m.GetSource()))
		if kind != LocalVolume && !isClaimedFolder {
			continue
		}
		if mount, lasting := expand(m.GetSource(), svc, t); lasting && !slices.Contains(mounts, mount) {
			mounts = append(mounts, mount)
		}
	}
	return mounts
}

// HasStableSource reports whether the next task of t's slot gets the same source for a mount.
func HasStableSource(svc *api.Service, t *api.Task, m *api.Mount) bool {
	_, lasting := expand(m.GetSource(), svc, t)
	return lasting
}

// HasLocalData reports whether the new tasks of svc have local data.
func HasLocalData(svc *api.Service) bool { return len(Mounts(svc, FirstTask(svc))) > 0 }

// IsLocalVolume reports whether m is a named volume on the disk of its node, other than a disposable image volume.
func IsLocalVolume(m *api.Mount) bool {
	driver := m.GetVolumeOptions().GetDriverConfig()
	if m.GetType() != api.Mount_VOLUME || m.GetSource() == "" || cmp.Or(driver.GetName(), "local") != "local" {
		return false
	}
	if imagevolume.IsDisposable(m.Source) {
		return false
	}
	switch driver.GetOptions()["type"] {
	case "nfs", "nfs4", "cifs", "smb3", "ceph", "tmpfs":
		return false
	}
	return !strings.Contains(","+driver.GetOptions()["o"], ",addr=")
}

// MountOf returns the mount of svc that c claims. If svc is nil or no longer has it, the result has only a type and a source.
func MountOf(svc *api.Service, c *skep.VolumeClaim) *api.Mount {
	for _, m := range svc.GetSpec().GetTask().GetContainer().GetMounts() {
		if expanded, _ := expand(m.GetSource(), svc, &api.Task{ServiceId: svc.GetId(), Slot: c.Slot}); expanded.Source == c.Source {
			return m
		}
	}
	if isBind(c.Source) {
		return Bind(c.Source)
	}
	return &api.Mount{Type: api.Mount_VOLUME, Source: c.Source}
}

// expand expands a source for t. lasting is false if the next task of the slot gets another source.
func expand(source string, svc *api.Service, t *api.Task) (m Mount, lasting bool) {
	if !strings.Contains(source, "{{") {
		return Mount{Source: source}, true
	}
	anyNode := template.Node{
		ID: "{{.Node.ID}}", Hostname: "{{.Node.Hostname}}",
		Platform: template.Platform{Architecture: "{{.Node.Platform.Architecture}}", OS: "{{.Node.Platform.OS}}"},
	}
	expanded := func(taskID string, slot uint64) string {
		text, _ := template.New(&api.Task{ // the node rejects a task whose template fails
			Id: taskID, Slot: slot, NodeId: anyNode.ID, ServiceId: t.GetServiceId(),
			ServiceAnnotations: cmp.Or(t.GetServiceAnnotations(), svc.GetSpec().GetAnnotations()),
		}, anyNode).Expand(source)
		return text
	}
	// The IDs are as long as real ones, because a template may slice them.
	one, other := strings.Repeat("a", 25), strings.Repeat("b", 25)
	m.Source = expanded(one, t.GetSlot())
	m.perSlot = m.Source != expanded(one, t.GetSlot()+1)
	return m, m.Source != "" && m.Source == expanded(other, t.GetSlot())
}

// NameOn returns the name that m has on node n.
func (m Mount) NameOn(n *api.Node) string {
	name, _ := template.Data{Node: template.NodeOf(n.GetId(), n.GetDescription())}.Expand(m.Source)
	return cmp.Or(name, m.Source)
}

// Shared returns the [Mounts] that two tasks have in common, treating both as tasks of svc.
func Shared(svc *api.Service, a, b *api.Task) []Mount {
	others := Mounts(svc, b)
	return slices.DeleteFunc(Mounts(svc, a), func(m Mount) bool {
		return !slices.ContainsFunc(others, func(o Mount) bool { return o.Source == m.Source })
	})
}

// WaitsForData reports whether the tasks of svc wait for the node with their data. The label of the service
// takes precedence over that of the cluster.
func WaitsForData(s *store.Snapshot, svc *api.Service) bool {
	policy := state.LocalDataPolicyOf(svc.GetSpec().GetAnnotations())
	for c := range s.Clusters.All() {
		policy = cmp.Or(policy, state.LocalDataPolicyOf(c.GetSpec().GetAnnotations()))
	}
	if policy == "" {
		return waitsForProvisional(s, svc)
	}
	return policy == state.LocalDataHold
}

// HasOneReplica reports whether svc is a replicated service with one replica.
func HasOneReplica(svc *api.Service) bool { return svc.GetSpec().GetReplicated().GetReplicas() == 1 }
