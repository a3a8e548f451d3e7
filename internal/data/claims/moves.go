package claims

import (
	"cmp"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/service/pin"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// StagingPrefix and the ID of a move name a helper volume. The move keeps its partial copies next to that volume's data
// directory. They are thus on the same file system as the other volumes, and 'docker volume rm' removes them.
const StagingPrefix = "skep-move-"

// MountsVolume reports whether t mounts a local volume of that name. svc may be global or nil.
func MountsVolume(t *api.Task, svc *api.Service, name string) bool {
	return slices.ContainsFunc(t.GetSpec().GetContainer().GetMounts(), func(m *api.Mount) bool {
		if !IsLocalVolume(m) && !IsProvisional(m) {
			return false
		}
		mount, _ := expand(m.GetSource(), svc, t)
		return mount.Source == name
	})
}

// MovedVolume returns the first volume or writable path of the move m that t mounts, or "". A path counts only if t may
// have local data, because the scheduler does not check the mounts of other tasks.
func MovedVolume(s *store.Snapshot, m *skep.VolumeMove, t *api.Task) string {
	svc, _ := s.Services.Get(t.GetServiceId())
	for _, v := range m.GetVolumes() {
		if MountsVolume(t, svc, v.Name) {
			return v.Name
		}
	}
	if !m.GetCarriesServices() || !MayHaveLocalData(t.GetSpec()) {
		return ""
	}
	written := slices.Clone(m.SharedPaths)
	for _, v := range m.Volumes {
		if isBind(v.Name) && !v.ReadOnly {
			written = append(written, v.Name)
		}
	}
	for _, folder := range written {
		binds := func(b *api.Mount) bool { return b.GetType() == api.Mount_BIND && Within(b.GetSource(), folder) }
		// A network share blocks only the services that are moved. Other services keep using the share.
		isConcerned := !slices.Contains(m.SharedPaths, folder) || slices.Contains(m.Services, store.NameOf(svc))
		if isConcerned && slices.ContainsFunc(t.GetSpec().GetContainer().GetMounts(), binds) {
			return folder
		}
	}
	return ""
}

// takesAlong reports whether m takes the service of t along, with or without data.
func takesAlong(s *store.Snapshot, m *skep.VolumeMove, t *api.Task) bool {
	svc, exists := s.Services.Get(t.GetServiceId())
	if !exists || !slices.Contains(m.Services, store.NameOf(svc)) {
		return false
	}
	return m.CarriesServices || pin.Node(t.GetSpec()) != ""
}

// isHeldService reports whether, after the move m, the service of t still waits for the services in its depends_on to
// start.
func isHeldService(s *store.Snapshot, m *skep.VolumeMove, t *api.Task) bool {
	svc, exists := s.Services.Get(t.GetServiceId())
	return exists && slices.Contains(m.HeldServices, store.NameOf(svc))
}

// moveOf returns the volume move that decides when and where t starts, or nil.
func moveOf(s *store.Snapshot, t *api.Task) *skep.VolumeMove {
	var found *skep.VolumeMove
	for _, m := range collection.VolumeMoves().All(s) {
		blocksTasks := m.Phase != skep.VolumeMove_COPYING
		if m.Phase == skep.VolumeMove_ENDED {
			blocksTasks = isHeldService(s, m, t)
		}
		isEarliest := found == nil || m.Phase < found.Phase
		if blocksTasks && isEarliest && (MovedVolume(s, m, t) != "" || takesAlong(s, m, t)) {
			found = m
		}
	}
	return found
}

// AwaitedMove returns why t must not start while its data or its service is being moved, or "".
func AwaitedMove(s *store.Snapshot, t *api.Task) string {
	m := moveOf(s, t)
	if m == nil {
		return ""
	}
	if m.Phase >= skep.VolumeMove_STARTING {
		if isHeldService(s, m, t) {
			return "the services in its depends_on are starting"
		}
		return ""
	}
	if name := MovedVolume(s, m, t); name != "" {
		return DataName(name) + " is being moved to node " + m.To.Hostname
	}
	return "its service is being moved to node " + m.To.Hostname
}

// blockedByMove reports whether t waits for h because of a move, whatever its policy. For example, a move stops a database,
// and another task takes the freed memory. The database must then wait, and not start empty on another node.
//
// The result is true during the move. Afterwards it stays true, without a time limit, while the slot's last placed task
// is one that was stopped for its data and the node of h is not lost.
func blockedByMove(s *store.Snapshot, t *api.Task, h Home) bool {
	if moveOf(s, t) != nil {
		return true
	}
	var last *api.Task
	for o := range s.TasksInSlot(t.GetServiceId(), t.GetSlot()) {
		if o.GetNodeId() != "" && (last == nil || model.ByCreation(o, last) > 0) {
			last = o
		}
	}
	return state.StoppedForData(last) && !model.NodeLost(h.Node)
}

// AwaitedChange returns why t must not start while its data is being moved or restored, or has had a later image, or "".
func (x *Index) AwaitedChange(s *store.Snapshot, t *api.Task) string {
	return cmp.Or(AwaitedMove(s, t), x.AwaitedRestore(s, t), x.awaitedImage(s, t))
}

// InTransfer reports whether a move or a restore decides when t starts.
func InTransfer(s *store.Snapshot, t *api.Task) bool {
	return moveOf(s, t) != nil || restoreOf(s, t) != nil
}
