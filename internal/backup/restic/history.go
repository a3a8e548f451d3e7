package restic

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"skep/api/skep"
)

// History is all of Skep's snapshots in a repository.
type History struct {
	// Snapshots holds the whole ones, oldest first.
	Snapshots  []*skep.BackupSnapshot
	Unfinished []*skep.BackupSnapshot
	// Manifests is sorted by sequence number and writer.
	Manifests []Manifest
	// Access is in no order. See [History.AccessOf].
	Access []AccessSnapshot
}

// NewHistory completes some snapshots from the manifests, and orders them.
func NewHistory(snapshots []*skep.BackupSnapshot, manifests []Manifest) History {
	h := History{Manifests: slices.SortedStableFunc(slices.Values(manifests), func(a, b Manifest) int { return CompareMarks(a.Mark, b.Mark) })}
	sizes, adopters := map[string]uint64{}, map[string]*skep.BackupMark{}
	contexts := map[string]*skep.BackupContext{}
	for _, m := range h.Manifests {
		maps.Copy(contexts, m.Contexts)
		maps.Copy(sizes, m.Sizes)
		for _, reference := range m.Adopted {
			adopters[reference] = m.Mark
		}
	}
	lineage := h.lineage()
	for _, s := range snapshots {
		if size, known := sizes[Reference(s.Id)]; known {
			s.SizeBytes = &size
		}
		s.Mark = cmp.Or(s.Mark, adopters[Reference(s.Id)])
		s.Context = contexts[Reference(s.Id)]
		s.Foreign = superseded(s, lineage)
		if s.Method == skep.BackupMethod_BACKUP_METHOD_UNSPECIFIED {
			h.Unfinished = append(h.Unfinished, s)
		} else {
			h.Snapshots = append(h.Snapshots, s)
		}
	}
	slices.SortStableFunc(h.Snapshots, func(a, b *skep.BackupSnapshot) int {
		return cmp.Or(Order(a).Compare(Order(b)), a.Time.AsTime().Compare(b.Time.AsTime()))
	})
	return h
}

// CompareMarks orders the marks of one cluster. Of two swarms that have taken the same number, the writer decides.
func CompareMarks(a, b *skep.BackupMark) int {
	return cmp.Or(cmp.Compare(a.GetSequence(), b.GetSequence()), strings.Compare(a.GetWriter(), b.GetWriter()))
}

// Order returns the place of a snapshot in the history. Only for one without a mark does that depend on a clock.
func Order(s *skep.BackupSnapshot) time.Time {
	return cmp.Or(s.GetMark().GetOrder(), s.GetTime()).AsTime()
}

// RunOf returns the latest [Order] in the run that made s, which identifies that run. all is sorted oldest first.
func RunOf(all []*skep.BackupSnapshot, s *skep.BackupSnapshot) time.Time {
	if s.Mark != nil {
		return Order(s)
	}
	for _, o := range all { // a run of release 0.4.0 has no mark, and ends with the state
		if o.Mark == nil && o.Method == skep.BackupMethod_BACKUP_METHOD_STATE && !Order(o).Before(Order(s)) {
			return Order(o)
		}
	}
	return Order(s)
}

// Good reports whether a whole snapshot counts as a backup.
func Good(s *skep.BackupSnapshot) bool {
	return s.Method != skep.BackupMethod_BACKUP_METHOD_INCONSISTENT
}

// StackIn returns a stack as it was at the time of a snapshot, or nil if that was not recorded.
func StackIn(s *skep.BackupSnapshot, stack string) *skep.BackedUpStack {
	for _, saved := range s.GetContext().GetStacks() {
		if saved.Name == stack {
			return saved
		}
	}
	return nil
}

// lineage returns the manifests, latest first, without those that a takeover has disowned.
func (h History) lineage() (lineage []Manifest) {
	continued := map[string]*skep.BackupMark{} // by cluster
	for _, m := range slices.Backward(h.Manifests) {
		if limit, limited := continued[m.Mark.SwarmId]; limited && CompareMarks(m.Mark, limit) > 0 {
			continue
		}
		lineage = append(lineage, m)
		if m.Takeover {
			continued[m.Mark.SwarmId] = m.Continues
		}
	}
	return lineage
}

// superseded reports whether s is from another swarm than the one with its cluster ID that has the repository now, or
// those that this one continues.
func superseded(s *skep.BackupSnapshot, lineage []Manifest) bool {
	if s.Mark == nil { // release 0.4.0 does not notice a takeover
		return slices.ContainsFunc(lineage, func(m Manifest) bool {
			return m.Takeover && Order(s).After(m.Mark.Order.AsTime()) && slices.Contains(m.DataIDs, s.DataId)
		})
	}
	for _, m := range lineage {
		switch {
		case m.passesOver(s.Mark):
			return !slices.Contains(m.Adopted, Reference(s.Id))
		case sameNumber(m.Mark, s.Mark):
			return m.Mark.Writer != s.Mark.Writer
		}
	}
	return false
}

// passesOver reports whether m is a takeover, and a run lies between it and the manifest that it continues.
func (m Manifest) passesOver(run *skep.BackupMark) bool {
	if !m.Takeover || run.SwarmId != m.Mark.SwarmId {
		return false
	}
	return CompareMarks(run, m.Continues) > 0 && run.Sequence <= m.Mark.Sequence
}

func sameNumber(a, b *skep.BackupMark) bool {
	return a.GetSequence() == b.GetSequence() && a.GetSwarmId() == b.GetSwarmId()
}

// SeenBy also marks the snapshots of other clusters as foreign, for the data and the names that a cluster has saved itself.
func (h History) SeenBy(swarmID string) History {
	authors := h.unmarkedAuthors()
	saved, named := map[string]bool{}, map[string]bool{}
	for _, s := range h.Snapshots {
		if s.Mark.GetSwarmId() == swarmID && Good(s) && !s.Foreign {
			saved[s.DataId], named[s.Name] = true, true
		}
	}
	for _, s := range slices.Concat(h.Snapshots, h.Unfinished) {
		ofOther := s.Mark.GetSwarmId() != swarmID
		if s.Mark == nil {
			ofOther = len(authors) > 0 && !authors[swarmID]
		}
		if ofOther && (saved[s.DataId] || named[s.Name]) {
			s.Foreign = true
		}
	}
	return h
}

// unmarkedAuthors returns the IDs of the clusters that may have made the snapshots without a mark. Each run of release
// 0.4.0 has also saved the state, under the ID of its cluster. Once those are gone, it may be any cluster.
func (h History) unmarkedAuthors() map[string]bool {
	all, unmarked := map[string]bool{}, map[string]bool{}
	for _, s := range h.Snapshots {
		if s.Method != skep.BackupMethod_BACKUP_METHOD_STATE {
			continue
		}
		all[s.DataId] = true
		if s.Mark == nil {
			unmarked[s.DataId] = true
		}
	}
	if len(unmarked) > 0 {
		return unmarked
	}
	return all
}

// LatestMark returns the mark of the latest manifest of a cluster, or nil.
func (h History) LatestMark(swarmID string) *skep.BackupMark {
	for _, m := range slices.Backward(h.Manifests) {
		if m.Mark.SwarmId == swarmID {
			return m.Mark
		}
	}
	return nil
}

// LatestRun returns the ID of the latest manifest of a cluster that a run has written, or "". It skips disowned ones.
func (h History) LatestRun(swarmID string) string {
	for _, m := range h.lineage() {
		if m.Mark.SwarmId == swarmID && !m.Takeover {
			return m.ID
		}
	}
	return ""
}

// HighestSequence returns the highest number of a cluster, including those of runs that have left no manifest.
func (h History) HighestSequence(swarmID string) uint64 {
	highest := h.LatestMark(swarmID).GetSequence()
	for _, s := range slices.Concat(h.Snapshots, h.Unfinished) {
		if s.Mark.GetSwarmId() == swarmID {
			highest = max(highest, s.Mark.GetSequence())
		}
	}
	for _, a := range h.AccessOf(swarmID) {
		highest = max(highest, a.Mark.Sequence)
	}
	return highest
}

// NextOrder returns now, unless something in the history would then not precede it.
func (h History) NextOrder(now time.Time) time.Time {
	orders := []time.Time{now}
	for _, s := range h.Snapshots {
		orders = append(orders, Order(s).Add(time.Millisecond))
	}
	for _, m := range h.Manifests {
		orders = append(orders, m.Mark.Order.AsTime().Add(time.Millisecond))
	}
	for _, a := range h.Access {
		orders = append(orders, a.Mark.Order.AsTime().Add(time.Millisecond))
	}
	return slices.MaxFunc(orders, time.Time.Compare)
}
