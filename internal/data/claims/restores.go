package claims

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/store"
	"skep/store/collection"
)

// Within reports whether file is dir or lies below it. It is false if dir is empty.
func Within(file, dir string) bool {
	return dir != "" && strings.HasPrefix(path.Clean(file)+"/", path.Clean(dir)+"/")
}

// Overlap reports whether two paths have files in common.
func Overlap(a, b string) bool { return Within(a, b) || Within(b, a) }

// RestoredData returns the name of the first volume or folder of the restore r that t mounts, or "".
func RestoredData(s *store.Snapshot, r *skep.VolumeRestore, t *api.Task) string {
	svc, _ := s.Services.Get(t.GetServiceId())
	for _, d := range r.GetData() {
		binds := func(m *api.Mount) bool { return m.GetType() == api.Mount_BIND && Within(m.GetSource(), d.Path) }
		if MountsVolume(t, svc, d.Name) || slices.ContainsFunc(t.GetSpec().GetContainer().GetMounts(), binds) {
			return d.Name
		}
	}
	return ""
}

// restoreOf returns the restore that decides when and where t starts, or nil.
func restoreOf(s *store.Snapshot, t *api.Task) *skep.VolumeRestore {
	var found *skep.VolumeRestore
	for _, r := range collection.VolumeRestores().All(s) {
		decides := !r.Beside && r.Phase != skep.VolumeRestore_FETCHING && r.Phase != skep.VolumeRestore_ENDED
		if decides && RestoredData(s, r, t) != "" && (found == nil || r.Phase < found.Phase) {
			found = r
		}
	}
	return found
}

// AwaitedRestore returns why t must not start while its data is being restored or may have to be, or "".
func (x *Index) AwaitedRestore(s *store.Snapshot, t *api.Task) string {
	r := restoreOf(s, t)
	if r != nil && r.Phase != skep.VolumeRestore_STARTING {
		return DataName(RestoredData(s, r, t)) + " is being restored on node " + r.To.Hostname
	}
	if m := x.AwaitedMachine(s, t); m != nil {
		return m.Reason()
	}
	return x.awaitedProof(s, t)
}

// awaitedProof returns why t must wait for a rejoined node to confirm that it has the data, or "". It applies only to a
// restored swarm with backups. For example, a new machine gets the name and the address of a lost machine. The task must
// not start there on an empty volume before the backup is restored.
func (x *Index) awaitedProof(s *store.Snapshot, t *api.Task) string {
	plan, _ := collection.BackupPlans().Get(s, state.BackupPlanKind)
	if plan == nil || !MayHaveLocalData(t.GetSpec()) {
		return ""
	}
	for _, h := range x.Homes(s, t) {
		// No report can confirm a folder or a volume on an unpaired engine. Their tasks wait only while the backup
		// schedule is suspended, as it is after a restore of the swarm.
		waits := plan.GetSchedule().GetSuspended() || h.Claim.Seen && !isBind(h.Claim.Source)
		unproven := h.State == Unconfirmed && !h.verified
		if waits && unproven && FromBackup(h.Claim) && h.rejoined() {
			return fmt.Sprintf("node %s has joined the restored swarm as a new node, and has not confirmed that it has %s",
				h.Claim.Hostname, DataName(h.Claim.Volume))
		}
	}
	return ""
}

// Restores returns the running restores of a name. Replicas can each have their own volume with it.
func Restores(s *store.Snapshot, name string) []*skep.VolumeRestore {
	return slices.DeleteFunc(collection.VolumeRestores().All(s), func(r *skep.VolumeRestore) bool {
		return r.Phase == skep.VolumeRestore_ENDED || !slices.ContainsFunc(r.Data, func(d *skep.NodeData) bool { return d.Name == name })
	})
}

// blockedByRestore reports whether t waits for h whatever its policy, because a backup of the data is being restored
// or is expected to be. The latter holds in a restored swarm with backups, until the nodes have confirmed the claim.
func blockedByRestore(s *store.Snapshot, t *api.Task, h Home) bool {
	_, hasBackups := s.Resources.Get(state.BackupPlanKind)
	return hasBackups && (FromBackup(h.Claim) || restoreOf(s, t) != nil)
}
