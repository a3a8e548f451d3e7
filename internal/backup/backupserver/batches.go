package backupserver

import (
	"slices"
	"time"

	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/store"
	"skep/store/collection"
)

// batch is the data that one request to a node saves.
type batch struct {
	items []*coverage.Item
	// limit is how long the writers may be paused. 0 means not at all.
	limit time.Duration
	// joint is the digest of the joint pause, if the batch has several groups.
	joint string
	// expired is that digest if the batch has only one group, because the joint pause has reached its limit.
	expired string
	// overruns is how often in a row the joint pause has done so.
	overruns uint32
}

// left returns what the run can save next, in order. An application writes a file before the row that names it, so the
// files of a stack are left out until its dumps are saved, and paused data precedes live data. The dumps come after
// all other files, because one may hang.
func (r *runner) left(s *store.Snapshot) []batch {
	var dumps, paused, others []batch
	due := map[string]bool{}
	for _, i := range slices.Concat(r.groups(s)...) {
		switch {
		case coverage.Result(s, i.Id).Run == r.number:
		case i.Command != nil:
			dumps = append(dumps, batch{items: []*coverage.Item{i}})
		case i.NeedsPause():
			due[i.Id] = true
		default:
			others = append(others, batch{items: []*coverage.Item{i}})
		}
	}
	for _, p := range coverage.JointPauses(coverage.SavedGroups(s)) {
		paused = append(paused, r.batchesOf(s, p, due)...)
	}
	files := slices.DeleteFunc(slices.Concat(paused, others), func(b batch) bool { return slices.ContainsFunc(dumps, b.follows) })
	return slices.Concat(files, dumps)
}

// batchesOf returns one batch with the due items of a joint pause or, if that pause has failed, one for each group.
func (r *runner) batchesOf(s *store.Snapshot, p coverage.JointPause, due map[string]bool) []batch {
	digest, expired := p.Digest(), ""
	overruns := p.Overruns(s)
	if overruns > 0 {
		expired = digest
	}
	var apart []batch
	var together coverage.JointPause
	for _, group := range p {
		if items := slices.DeleteFunc(slices.Clone(group), func(i *coverage.Item) bool { return !due[i.Id] }); len(items) > 0 {
			apart = append(apart, batch{items: items, limit: coverage.PauseLimit(items), expired: expired, overruns: overruns})
			together = append(together, items)
		}
	}
	if len(apart) < 2 || overruns >= coverage.MaxOverruns || r.failedPauses[digest] {
		return apart
	}
	return []batch{{items: slices.Concat(together...), limit: together.Limit(), joint: digest, overruns: overruns}}
}

// follows reports whether b has files of the stack or the service of a dump.
func (b batch) follows(dump batch) bool {
	output := dump.items[0]
	return slices.ContainsFunc(b.items, func(i *coverage.Item) bool {
		return i.SameStack(output) || slices.Contains(i.Services, store.NameOf(output.Command.Service))
	})
}

// results returns the result of each item, given the reply of the node or the error of the request.
func (b batch) results(reported []*skep.DataBackup, err error, nodeSilent bool) (results []*skep.DataBackup) {
	for _, i := range b.items {
		result := &skep.DataBackup{Id: i.Id, Error: "its swarmd did not report on it"}
		if at := slices.IndexFunc(reported, func(o *skep.DataBackup) bool { return o.Id == i.Id }); err != nil {
			result.Error = err.Error()
		} else if at >= 0 {
			result = reported[at]
		}
		result.Services = i.Services
		result.NodeSilent = nodeSilent && result.Error != ""
		result.PauseLimitSeconds = b.limit.Seconds()
		if b.expired != "" {
			result.ExpiredPause, result.PauseOverruns = b.expired, b.overruns
		}
		results = append(results, result)
	}
	return results
}

// pauseFailed reports whether a node could read some of the data, but none of it during a pause.
func pauseFailed(results []*skep.DataBackup) bool {
	good := func(b *skep.DataBackup) bool { return b.Error == "" }
	inconsistent := func(b *skep.DataBackup) bool { return b.Method == skep.BackupMethod_BACKUP_METHOD_INCONSISTENT }
	return !slices.ContainsFunc(results, good) && slices.ContainsFunc(results, inconsistent)
}

// separate has the run save the groups of a failed batch apart, and counts a pause that has reached its limit.
func (r *runner) separate(tx *store.Tx, b batch, results []*skep.DataBackup) error {
	r.failedPauses[b.joint] = true
	if !r.current(tx.Snapshot) || !slices.ContainsFunc(results, pauseExpired) {
		return nil
	}
	stored := coverage.Result(tx.Snapshot, b.items[0].Id)
	stored.ExpiredPause, stored.PauseOverruns = b.joint, b.overruns+1
	return collection.DataBackups().Put(tx, stored)
}
