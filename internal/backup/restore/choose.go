package restore

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/backup/restic"
	"skep/internal/data/claims"
	"skep/internal/state"
)

// shortID is how many characters of a snapshot's ID users see.
const shortID = 8

var errNoBackup = errors.New("the repository has no good backup")

// series returns the good snapshots of some data, oldest first. Those of another swarm count only if there are no others.
func (p *planner) series(name, dataID string) []*skep.BackupSnapshot {
	all := slices.DeleteFunc(slices.Clone(p.snapshots), func(s *skep.BackupSnapshot) bool {
		return s.Name != name || s.DataId != dataID || !restic.Good(s)
	})
	if own := slices.DeleteFunc(slices.Clone(all), (*skep.BackupSnapshot).GetForeign); len(own) > 0 {
		return own
	}
	return all
}

// since returns when the data of a series was first backed up. The retention may have removed the first snapshots.
func (p *planner) since(series []*skep.BackupSnapshot) time.Time {
	first := series[0]
	result, exists := p.s.Resources.Get(state.DataBackupID(first.DataId))
	if created := result.GetMeta().GetCreatedAt().AsTime(); exists && created.Before(restic.Order(first)) {
		return created
	}
	return restic.Order(first)
}

// earlier reports whether the data of a was backed up before that of b.
func (p *planner) earlier(a, b []*skep.BackupSnapshot) bool { return p.since(a).Before(p.since(b)) }

// leftAmongReplicas returns the identities of the saved data that replicas have left for an item, which may be nil, if
// their service has or had other replicas with that volume. Each may have had data of its own, so the order of the
// backups does not show which is the real one.
func (p *planner) leftAmongReplicas(item *coverage.Item) []string {
	var ids []string
	for _, record := range p.claims {
		id := claims.DataID(record)
		if item == nil || !item.Replaces(record) || id == item.Id || len(p.series(item.Name, id)) == 0 {
			continue
		}
		ofOtherReplica := func(c *skep.VolumeClaim) bool {
			return c.Volume == record.Volume && c.Service == record.Service && c.Slot != record.Slot
		}
		if slices.ContainsFunc(p.claims, ofOtherReplica) {
			ids = append(ids, id)
		}
	}
	return ids
}

// forgottenBetween reports whether a restore of the swarm has erased the record of how some other data relates to the
// data of own: it was there before that restore, and the state that came back did not know both.
func (p *planner) forgottenBetween(other, own []*skep.BackupSnapshot) bool {
	return slices.ContainsFunc(coverage.Plan(p.s).GetForgotten(), func(period *skep.ForgottenPeriod) bool {
		from := period.From.AsTime()
		return p.since(other).Before(period.To.AsTime()) && (p.since(own).After(from) || p.since(other).After(from))
	})
}

// savedOnlySinceFailover reports whether the series of an item began after a slot came to it from other data that has
// backups. The order of the backups then does not show which data came first.
func (p *planner) savedOnlySinceFailover(item *coverage.Item, series []*skep.BackupSnapshot) bool {
	return slices.ContainsFunc(p.claims, func(left *skep.VolumeClaim) bool {
		id := claims.DataID(left)
		if !item.Replaces(left) || p.taken(id) || len(p.series(item.Name, id)) == 0 {
			return false
		}
		return left.Since != nil && left.Since.AsTime().Before(p.since(series))
	})
}

// byID returns the snapshot of a name whose ID has a prefix.
func (p *planner) byID(name, prefix string) (*skep.BackupSnapshot, error) {
	found := slices.DeleteFunc(slices.Clone(p.snapshots), func(s *skep.BackupSnapshot) bool {
		return s.Name != name || !strings.HasPrefix(s.Id, prefix)
	})
	if len(found) != 1 {
		return nil, fmt.Errorf("%d snapshots of %s have an ID that begins with %.64q: 'swarmctl backup ls %s' lists them",
			len(found), coverage.Title(name), prefix, name)
	}
	return found[0], nil
}

// mixesReplicas reports whether the claims of two replicas to an item name different data that has backups.
func (p *planner) mixesReplicas(item *coverage.Item) bool {
	saved := slices.DeleteFunc(slices.Clone(item.Claims), func(c *skep.VolumeClaim) bool {
		return len(p.series(item.Name, claims.DataID(c))) == 0
	})
	for _, c := range saved {
		differs := func(o *skep.VolumeClaim) bool {
			return o.Service == c.Service && claims.DataID(o) != claims.DataID(c)
		}
		if slices.ContainsFunc(saved, differs) {
			return true
		}
	}
	return false
}

// belongsElsewhere reports whether some data is no candidate for an item, which may be nil. What the item's claims name
// stays one even if it has been restored in another place too.
func (p *planner) belongsElsewhere(dataID string, item *coverage.Item) bool {
	claimed := item != nil && slices.ContainsFunc(item.Claims, func(c *skep.VolumeClaim) bool { return claims.DataID(c) == dataID })
	return !claimed && (p.taken(dataID) || p.ofOtherSlot(dataID, item))
}

// taken reports whether an item has some data, or gets it by the plan so far.
func (p *planner) taken(dataID string) bool {
	return slices.ContainsFunc(p.items, func(i *coverage.Item) bool { return i.Id == dataID }) ||
		slices.ContainsFunc(p.plan.Restores, func(r *skep.VolumeRestore) bool {
			return slices.ContainsFunc(r.Data, func(d *skep.NodeData) bool { return d.Snapshot.GetDataId() == dataID })
		})
}

// ofOtherSlot reports whether some data was left behind by the slots of another item than this one, which may be nil.
func (p *planner) ofOtherSlot(dataID string, item *coverage.Item) bool {
	return slices.ContainsFunc(p.items, func(i *coverage.Item) bool { return i != item && p.replaces(i, dataID) })
}

// replaces reports whether a slot of an item has left some data behind.
func (p *planner) replaces(i *coverage.Item, dataID string) bool {
	return slices.ContainsFunc(p.claims, func(c *skep.VolumeClaim) bool { return i.Replaces(c) && claims.DataID(c) == dataID })
}

// nearest returns the snapshot that was made closest to another, which is the one from the same run and pause.
func nearest(series []*skep.BackupSnapshot, to *skep.BackupSnapshot) *skep.BackupSnapshot {
	byOrder := func(s *skep.BackupSnapshot) time.Duration { return restic.Order(s).Sub(restic.Order(to)).Abs() }
	byTime := func(s *skep.BackupSnapshot) time.Duration { return s.Time.AsTime().Sub(to.Time.AsTime()).Abs() }
	return slices.MinFunc(series, func(a, b *skep.BackupSnapshot) int {
		return cmp.Or(cmp.Compare(byOrder(a), byOrder(b)), cmp.Compare(byTime(a), byTime(b)))
	})
}

// lastFull returns the latest snapshot from which the data has shrunk to that of chosen within the month before, or nil.
// A dump is often much smaller than the files of its database, so it is compared only with dumps.
func (p *planner) lastFull(chosen *skep.BackupSnapshot) *skep.BackupSnapshot {
	series := slices.DeleteFunc(p.series(chosen.Name, chosen.DataId), func(s *skep.BackupSnapshot) bool {
		return containsOutput(s) != containsOutput(chosen)
	})
	for at := slices.Index(series, chosen); at > 0 && chosen.SizeBytes != nil; at-- {
		if restic.Order(chosen).Sub(restic.Order(series[at])) > coverage.DropRetention {
			break
		}
		if earlier := series[at-1]; coverage.Shrunk(earlier.GetSizeBytes(), *chosen.SizeBytes) {
			return earlier
		}
	}
	return nil
}

// lastBeforeCrash returns the last snapshot before chosen during which no service of the data crashed, or nil.
func (p *planner) lastBeforeCrash(chosen *skep.BackupSnapshot) *skep.BackupSnapshot {
	for _, s := range slices.Backward(p.series(chosen.Name, chosen.DataId)) {
		if byOrder(s, chosen) < 0 && len(s.Context.GetCrashing()) == 0 {
			return s
		}
	}
	return nil
}

func last(series []*skep.BackupSnapshot) *skep.BackupSnapshot { return series[len(series)-1] }

func describeSnapshot(s *skep.BackupSnapshot) string {
	text := fmt.Sprintf("%.*s from node %s at %s", shortID, s.Id, s.Hostname, s.Time.AsTime().UTC().Format("2006-01-02 15:04 MST"))
	if s.SizeBytes != nil {
		text += " (" + coverage.SizeText(*s.SizeBytes) + ")"
	}
	return text
}
