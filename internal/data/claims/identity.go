package claims

import (
	"cmp"
	"crypto/sha256"
	"encoding/base32"
	"fmt"
	"path"
	"slices"
	"strings"

	"skep/api/skep"
	"skep/store"
)

// Data is one node's volume or folder that backups cover.
type Data struct {
	// ID is the identity of the data in backups. It stays the same when the data is moved or restored, and changes
	// when a slot starts with other data.
	ID string
	// Copies has the result of [Index.CopyOf] for each claim to the data. The first element determines ID.
	Copies []Copy
}

// Data returns the data that backups cover, and decides its identity.
func (x *Index) Data(s *store.Snapshot) []*Data {
	var copies []Copy
	for _, claim := range x.list(s) {
		if c := x.CopyOf(s, claim); x.covered(s, c) {
			copies = append(copies, c)
		}
	}
	slices.SortStableFunc(copies, func(a, b Copy) int { return cmp.Compare(authority(a), authority(b)) })

	var all []*Data
	byPlace := map[place]*Data{}
	for _, c := range copies {
		at := placeOf(c)
		if byPlace[at] == nil {
			byPlace[at] = &Data{ID: DataID(c.Claim)}
			all = append(all, byPlace[at])
		}
		byPlace[at].Copies = append(byPlace[at].Copies, c)
	}
	x.separate(s, all)
	return all
}

// covered reports whether a backup run deals with c, either by saving c or by reporting a failure.
func (x *Index) covered(s *store.Snapshot, c Copy) bool {
	_, serviceExists := s.Services.Named(c.Claim.Service)
	switch c.State.rule().backup {
	case ignored:
		return false
	case fails:
		return serviceExists
	}
	if isBind(c.Claim.Volume) {
		return serviceExists
	}
	if c.Node == nil && !serviceExists {
		return false
	}
	uncreated := !c.Claim.Seen && x.Reports(c.Node) && x.Volume(c.NodeID(), c.Claim.Volume) == nil
	return !uncreated || InUse(c.Claim)
}

// authority orders the claims to one volume. The first is one that has brought the data from elsewhere, and the last
// one that has lost it.
func authority(c Copy) int {
	switch {
	case c.State.Contradicted():
		return 2
	case c.Claim.DataId == "":
		return 1
	}
	return 0
}

type place struct{ nodeID, name string }

func placeOf(c Copy) place {
	if isBind(c.Claim.Volume) { // nothing tells whether a machine that has joined again still has the folder
		return place{c.Claim.NodeId, path.Clean(c.Claim.Volume)}
	}
	return place{c.NodeID(), c.Claim.Volume}
}

// separate gives an identity of its own to a volume that only has an earlier copy of some data, or is a clone of
// another one. Otherwise its snapshots would push those of the real data out, and become the default restore.
func (x *Index) separate(s *store.Snapshot, all []*Data) {
	records := x.records()
	taken := map[string]bool{}
	for _, d := range all {
		for _, record := range records {
			earlierCopy := record.DataId == d.ID && d.precedes(record)
			if earlierCopy || d.supersededBy(x.CopyOf(s, record)) {
				d.ID = hashedID(d.ID, fmt.Sprint(record.Generation))
			}
		}
		if first := d.Copies[0]; taken[d.ID] {
			d.ID = hashedID(d.ID, first.Claim.NodeId, placeOf(first).name)
		}
		taken[d.ID] = true
	}
}

// precedes reports whether the given record describes an abandoned copy that is newer than d. For example, a slot's data
// was moved from node A to B, B failed, and the slot started again on A's old copy, which is d.
func (d *Data) precedes(record *skep.VolumeClaim) bool {
	if !StateOf(record).Abandoned() {
		return false
	}
	first := d.Copies[0]
	sameSlot := func(c Copy) bool { return c.Claim.Service == record.Service && c.Claim.Slot == record.Slot }
	if record.Volume == placeOf(first).name && slices.ContainsFunc(d.Copies, sameSlot) {
		return true
	}
	// The record belongs to another slot or a job. Check whether the data originated in d and was then copied elsewhere.
	original := record.DataId == first.Claim.VolumeId && record.VolumeId != first.Claim.VolumeId
	broughtBack := slices.ContainsFunc(d.Copies, func(c Copy) bool { return c.Claim.DataId != "" })
	return original && !broughtBack
}

// supersededBy reports whether the given copy is d itself, and was superseded by a restore on another node. Other slots
// or a job may still use d, but the identity now belongs to the restored copy.
func (d *Data) supersededBy(left Copy) bool {
	return left.State == SupersededByRestore && DataID(left.Claim) == d.ID && placeOf(left) == placeOf(d.Copies[0])
}

// pinnedIdentities returns the claims that must store their identity before some records are deleted, because only
// those records set them apart from other data.
func (x *Index) pinnedIdentities(s *store.Snapshot, deleted []*skep.VolumeClaim) []*skep.VolumeClaim {
	var pinned []*skep.VolumeClaim
	for _, d := range x.Data(s) {
		named := DataID(d.Copies[0].Claim)
		separates := func(c *skep.VolumeClaim) bool { return isRecord(c) && DataID(c) == named }
		if d.ID == named || !slices.ContainsFunc(deleted, separates) {
			continue
		}
		for _, c := range d.Copies {
			if !slices.ContainsFunc(deleted, func(o *skep.VolumeClaim) bool { return Same(o, c.Claim) }) {
				next := edited(x.current(c.Claim))
				next.DataId = d.ID
				pinned = append(pinned, next)
			}
		}
	}
	return pinned
}

// identityAmong returns the identity of the data that c claims.
func identityAmong(all []*Data, c *skep.VolumeClaim) string {
	for _, d := range all {
		if slices.ContainsFunc(d.Copies, func(o Copy) bool { return Same(o.Claim, c) }) {
			return d.ID
		}
	}
	return DataID(c)
}

// keepIdentity makes next a claim to the same volume as c, so that its backups continue.
func keepIdentity(next, c *skep.VolumeClaim) {
	next.VolumeId, next.DataId, next.LastKnown = c.VolumeId, c.DataId, c.LastKnown
}

// DataID returns the identity that a claim or a record names. [Index.Data] may save the volume under another one.
func DataID(c *skep.VolumeClaim) string {
	switch {
	case c.DataId != "":
		return c.DataId
	case c.VolumeId != "":
		return c.VolumeId
	}
	return hashedID(c.NodeId, path.Clean(c.Volume)) // a folder has no record
}

// HasStoredDataID reports whether the claim stores a data identity. A move or a restore stores one, and so does an event that
// separates the copy from other data, such as [Index.Compared].
func (c Copy) HasStoredDataID() bool { return c.Claim.DataId != "" }

// hashedID returns an identity for data that is known only by some facts about it.
func hashedID(facts ...string) string {
	sum := sha256.Sum256([]byte(strings.Join(facts, " ")))
	return base32.StdEncoding.EncodeToString(sum[:15])
}
