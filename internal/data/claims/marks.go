package claims

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
)

// maxMarks limits the record of a volume. It keeps the marks with the highest generations.
const maxMarks = 64

// generation orders the copies of a slot's data. A claim that an earlier release wrote has only its time.
func generation(c *skep.VolumeClaim) uint64 {
	if c.GetGeneration() != 0 || c.GetSince() == nil {
		return c.GetGeneration()
	}
	return uint64(c.Since.AsTime().UnixNano())
}

// nextGeneration returns a generation above all generations that the slot of c is known to have had. The result is at
// least the current time, so that it exceeds the generations that a restored swarm has forgotten. It also exceeds the
// stored claim and the reported marks, which a leader with a fast clock may have written.
func (x *Index) nextGeneration(c *skep.VolumeClaim, now time.Time) uint64 {
	last := generation(x.current(c))
	for _, i := range x.inventories {
		last = max(last, markOf(i.volumes[c.Volume], c).GetGeneration())
	}
	return max(last+1, uint64(max(now.UnixNano(), 0)))
}

// edited returns a copy of c to change and store. Storing it changes its time, but not its generation.
func edited(c *skep.VolumeClaim) *skep.VolumeClaim {
	next := proto.CloneOf(c)
	next.Generation, next.Since, next.Check = generation(c), nil, skep.VolumeClaim_UNVERIFIED
	if !isRecord(c) {
		next.State = skep.VolumeClaim_IDLE
	}
	return next
}

func markFor(c *skep.VolumeClaim) *skep.VolumeMark {
	return &skep.VolumeMark{
		Source: c.Source, Service: c.Service, Slot: c.Slot, Generation: generation(c), DataId: c.DataId, LastKnown: c.LastKnown,
	}
}

// keyFor returns the fields that identify the claim for which m was written.
func keyFor(m *skep.VolumeMark) *skep.VolumeClaim {
	return &skep.VolumeClaim{Source: m.Source, Service: m.Service, Slot: m.Slot}
}

func sameSlot(a, b *skep.VolumeMark) bool {
	return a.Source == b.Source && a.Service == b.Service && a.Slot == b.Slot
}

func ofDifferentSwarms(a, b *skep.VolumeMark) bool {
	return a.SwarmId != "" && b.SwarmId != "" && a.SwarmId != b.SwarmId
}

// isCurrent reports whether a mark, which may be nil, says that its slot still uses the volume.
func isCurrent(m *skep.VolumeMark) bool { return !m.GetReleased() && m.GetLeftFor() == "" }

// markOf returns the mark that the slot of c has on v, or nil.
func markOf(v *skep.ReportedVolume, c *skep.VolumeClaim) *skep.VolumeMark {
	key := markFor(c)
	for _, m := range v.GetRecord().GetMarks() {
		if sameSlot(m, key) {
			return m
		}
	}
	return nil
}

// Stamped returns a volume's record file with the stamp's mark merged in, and whether the stamp is meant for that
// volume. record may be nil, and is not modified. Merging two marks of one generation never clears LeftFor or Released,
// so the order of the stamps does not matter.
func Stamped(record *skep.VolumeRecord, stamp *skep.VolumeStamp) (_ *skep.VolumeRecord, applies bool) {
	if stamp.VolumeId != "" && stamp.VolumeId != record.GetId() {
		return record, false
	}
	next := &skep.VolumeRecord{Id: record.GetId(), Marks: slices.Clone(record.GetMarks())}
	mark := proto.CloneOf(stamp.Mark)
	if mark == nil {
		return next, true
	}
	switch i := slices.IndexFunc(next.Marks, func(m *skep.VolumeMark) bool { return sameSlot(m, mark) }); {
	case i < 0:
		next.Marks = append(next.Marks, mark)
	case next.Marks[i].Generation < mark.Generation, ofDifferentSwarms(next.Marks[i], mark):
		next.Marks[i] = mark
	case next.Marks[i].Generation == mark.Generation:
		old := next.Marks[i]
		mark.LeftFor, mark.Released = cmp.Or(mark.LeftFor, old.LeftFor), mark.Released || old.Released
		mark.SwarmId, mark.DataId = cmp.Or(mark.SwarmId, old.SwarmId), cmp.Or(mark.DataId, old.DataId)
		next.Marks[i] = mark
	}
	slices.SortStableFunc(next.Marks, func(a, b *skep.VolumeMark) int { return cmp.Compare(b.Generation, a.Generation) })
	next.Marks = next.Marks[:min(len(next.Marks), maxMarks)]
	return next, true
}
