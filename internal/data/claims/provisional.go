package claims

import (
	"path"
	"slices"
	"strings"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/imagevolume"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// The image volume of a build or of a job is provisional: it gets a claim only once its node reports that it has been
// written to. Until then it pins nothing, and no backup or move has it. From then on it is like any other local volume.

// IsProvisional reports whether m has data once its volume has been written to.
func IsProvisional(m *api.Mount) bool {
	return m.GetType() == api.Mount_VOLUME && imagevolume.IsProvisional(m.Source) && !imagevolume.IsCache(m.Target)
}

// HasProvisional reports whether the new tasks of svc, which may be nil, have a provisional volume that can get a claim.
func HasProvisional(svc *api.Service) bool { return len(provisionalMounts(svc, FirstTask(svc))) > 0 }

func provisionalMounts(svc *api.Service, t *api.Task) (mounts []*api.Mount) {
	if svc == nil || model.IsGlobal(svc.GetSpec()) {
		return nil
	}
	for _, m := range t.GetSpec().GetContainer().GetMounts() {
		if IsProvisional(m) {
			mounts = append(mounts, m)
		}
	}
	return mounts
}

// IsCode reports whether m is the image volume of a build, at a path that the user has declared to contain code and no
// data. Each build replaces what the service has written there, so the volume gets no claim.
func IsCode(s *store.Snapshot, service string, m *api.Mount) bool {
	record, _ := collection.ServiceMounts().Get(s, state.ServiceMountsID(service))
	return imagevolume.IsBuilt(m.GetSource()) && slices.Contains(record.GetCodePaths(), path.Clean(m.Target))
}

// waitsForProvisional reports whether svc, which may be nil, waits for its provisional volumes when no policy is set. A
// deploy sets the local-data label only on services that have data at that time, and a provisional volume gets its data
// later. The result is false for several replicas: each has its own volume, which is rarely the only copy of anything,
// and they must be able to fail over.
func waitsForProvisional(s *store.Snapshot, svc *api.Service) bool {
	if svc.GetSpec().GetReplicated().GetReplicas() > 1 {
		return false
	}
	return slices.ContainsFunc(provisionalMounts(svc, FirstTask(svc)), func(m *api.Mount) bool { return !IsCode(s, store.NameOf(svc), m) })
}

// Claimable returns the [Mounts] of t and its provisional volumes, whether or not those have data.
func Claimable(svc *api.Service, t *api.Task) []Mount {
	mounts := Mounts(svc, t)
	for _, m := range provisionalMounts(svc, t) {
		mount, _ := expand(m.Source, svc, t)
		mounts = append(mounts, mount)
	}
	return mounts
}

// Mounts returns the local data of a task of svc, including its provisional volumes that have data.
func (x *Index) Mounts(s *store.Snapshot, svc *api.Service, t *api.Task) []Mount {
	mounts := Mounts(svc, t)
	for _, m := range provisionalMounts(svc, t) {
		mount, _ := expand(m.Source, svc, t)
		hasData := x.IsWritten(t.GetNodeId(), mount.Source) || x.HasClaim(s, mount.Source)
		if hasData && !IsCode(s, store.NameOf(svc), m) {
			mounts = append(mounts, mount)
		}
	}
	return mounts
}

// HasClaim reports whether a claim to a source places tasks.
func (x *Index) HasClaim(s *store.Snapshot, source string) bool {
	for _, c := range x.bySource[source] {
		if x.CopyOf(s, c).State.Places() {
			return true
		}
	}
	return false
}

// IsWritten reports whether the latest report of a node shows that a provisional volume there has been written to.
func (x *Index) IsWritten(nodeID, volume string) bool {
	v := x.Volume(nodeID, volume)
	return v.GetWritten() || v.GetRecord() != nil // only a claim, a move or a restore gives a volume a record
}

// HasUncheckedWrites reports whether a swarmd up to release 0.13.0 has seen a running container write a large amount to
// the image volume of a build. Those releases also count cache files, so the result must not create a claim, which is
// permanent.
func (x *Index) HasUncheckedWrites(nodeID, volume string) bool {
	for _, c := range x.Inventory(nodeID).GetReport().GetContainers() {
		if slices.ContainsFunc(c.Mounts, func(m *skep.WritableMount) bool { return m.Source == volume && m.HasData }) {
			return true
		}
	}
	return false
}

// firstWrites returns the claims to the provisional volumes on n that have been written to, and that no slot has had yet.
// The scheduler claims only for tasks that occupy a node, but a job or a stopped service has none.
func (x *Index) firstWrites(s *store.Snapshot, n *api.Node, now time.Time) (put []*skep.VolumeClaim) {
	for _, reported := range x.Inventory(n.GetId()).GetReport().GetVolumes() {
		name := reported.Name
		if !imagevolume.IsProvisional(name) || !x.IsWritten(n.GetId(), name) || x.HasClaim(s, name) {
			continue
		}
		hadSlot := len(x.Volume(n.GetId(), name).GetRecord().GetMarks()) > 0 || x.leftOnNode(s, name, n)
		svc, m, slot := userOfImageVolume(s, name)
		if hadSlot || !IsProvisional(m) || model.IsGlobal(svc.Spec) || IsCode(s, store.NameOf(svc), m) {
			continue
		}
		if last := lastNodeOf(s, svc, slot); last != "" && last != n.GetId() {
			continue // the slot has gone on with another copy
		}
		if x.awaitsRestoredNode(s) {
			continue // that node may have a marked copy, which a new claim would outrank
		}
		mount := Mount{Source: name}
		claim := x.newClaim(s, n, mount, keyOf(svc, &api.Task{Slot: slot}, mount), now)
		claim.ServiceId = svc.Id
		put = append(put, claim)
	}
	return put
}

// awaitsRestoredNode reports whether a node that is not down has yet to report to the restored swarm.
func (x *Index) awaitsRestoredNode(s *store.Snapshot) bool {
	return slices.ContainsFunc(x.Unheard(s), func(n *api.Node) bool { return x.Inventory(n.GetId()).GetRestored() && !model.NodeLost(n) })
}

// userOfImageVolume returns the service for which a volume is named, and the mount and the slot in which it has that
// volume. The mount is nil if it has none, and so is the service if it does not exist.
func userOfImageVolume(s *store.Snapshot, volume string) (*api.Service, *api.Mount, uint64) {
	service, _, _ := strings.Cut(volume, ".")
	svc, _ := s.Services.Named(service)
	for _, m := range svc.GetSpec().GetTask().GetContainer().GetMounts() {
		if slot, mountsIt := imagevolume.SlotOf(m, volume); mountsIt {
			return svc, m, slot
		}
	}
	return svc, nil, 0
}

// lastNodeOf returns the ID of the node on which a slot or a job runs or has last run, or "" if none of its tasks tells.
func lastNodeOf(s *store.Snapshot, svc *api.Service, slot uint64) (nodeID string) {
	tasks := s.TasksInSlot(svc.GetId(), slot)
	if model.Job(svc.GetSpec()) {
		tasks = s.TasksOf(svc.GetId())
	}
	for _, t := range slices.SortedFunc(tasks, model.ByCreation) {
		if t.GetNodeId() == "" {
			continue
		}
		nodeID = t.NodeId
		if occupiesNode(t) && !stopping(t) {
			break // a start-first replacement has not taken over yet
		}
	}
	return nodeID
}

// writeWitnesses returns the nodes on which a provisional volume of t may have got data since their latest reports.
func (x *Index) writeWitnesses(s *store.Snapshot, svc *api.Service, t *api.Task) (nodes []*api.Node) {
	for _, m := range provisionalMounts(svc, t) {
		mount, _ := expand(m.Source, svc, t)
		if x.HasClaim(s, mount.Source) || IsCode(s, store.NameOf(svc), m) {
			continue
		}
		if last, exists := s.Nodes.Get(lastNodeOf(s, svc, t.GetSlot())); exists {
			nodes = append(nodes, last)
			continue
		}
		for _, n := range x.NodesWithInventory(s) {
			if x.Volume(n.GetId(), mount.Source) != nil || x.hasComposeVolume(n, svc) { // a deploy has just carried the latter over
				nodes = append(nodes, n)
			}
		}
	}
	return nodes
}

// hasComposeVolume reports whether n reports a folder or an anonymous volume that svc has had under Docker Compose.
func (x *Index) hasComposeVolume(n *api.Node, svc *api.Service) bool {
	report := x.Inventory(n.GetId()).GetReport()
	return slices.ContainsFunc(slices.Concat(report.GetComposeFolders(), report.GetSmallComposeVolumes()), func(f *skep.ComposeFolder) bool {
		return ComesFrom(svc, f.Project) && HasKey(svc, f.Service)
	})
}

// Undecided returns the provisional volumes of svc on a node that have no claim and no reported write, except those
// declared as code. The node may still be scanning these volumes for writes.
func (x *Index) Undecided(s *store.Snapshot, svc *api.Service, nodeID string) (volumes []string) {
	for _, m := range provisionalMounts(svc, FirstTask(svc)) {
		if IsCode(s, store.NameOf(svc), m) {
			continue
		}
		for _, v := range x.Inventory(nodeID).GetReport().GetVolumes() {
			_, isMounted := imagevolume.SlotOf(m, v.Name)
			if isMounted && !x.IsWritten(nodeID, v.Name) && !x.HasClaim(s, v.Name) {
				volumes = append(volumes, v.Name)
			}
		}
	}
	return volumes
}

// goneProvisional returns the claims to the provisional volumes that n no longer has, and that no task will ask for.
// Every build can leave such a volume, so deleting one must not count as a loss of data.
func (x *Index) goneProvisional(s *store.Snapshot, n *api.Node) (gone []*skep.VolumeClaim) {
	for _, c := range x.all() {
		if c.NodeId != n.GetId() || !imagevolume.IsProvisional(c.Volume) {
			continue
		}
		if IsReplacedImageVolume(s, c.Volume) && x.CopyOf(s, c).State == Missing {
			gone = append(gone, c)
		}
	}
	return gone
}

// UnstoredWrites returns the claims to provisional volumes that stored lacks. current has the reports that the nodes give now.
func UnstoredWrites(stored, current *store.Snapshot) []*skep.VolumeClaim {
	before := NewIndex(stored)
	return slices.DeleteFunc(List(current), func(c *skep.VolumeClaim) bool {
		return !imagevolume.IsProvisional(c.Volume) || !StateOf(c).Places() || before.HasClaim(stored, c.Source)
	})
}
