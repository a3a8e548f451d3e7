package backupserver

import (
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

const (
	// leaderStall is the gap between two looks at a node from which the leader concludes that it has stalled itself.
	// On the only machine, nothing else notices that.
	leaderStall = 15 * time.Second
	// maxRunsPerTime limits the runs for one scheduled time, because the backup may be what stalls the node.
	maxRunsPerTime = 3
	// returnInterval is how soon the leader notices that a node with a failed backup is back.
	returnInterval = 10 * time.Second
)

// halvesOf returns the engine and the swarmd of an item's machine, or nil if it was removed.
func halvesOf(s *store.Snapshot, i *coverage.Item) []*api.Node {
	n, exists := s.Nodes.Get(i.Node.GetId())
	if !exists {
		return nil
	}
	return pair.MachineOf(s.Nodes.Get, n).Nodes()
}

// silent reports whether the engine or the swarmd of an item is down.
func silent(s *store.Snapshot, i *coverage.Item) bool {
	return slices.ContainsFunc(halvesOf(s, i), model.NodeLost)
}

// machineLost reports whether nothing on the machine of an item is up.
func machineLost(s *store.Snapshot, i *coverage.Item) bool {
	return !slices.ContainsFunc(halvesOf(s, i), func(n *api.Node) bool { return !model.NodeLost(n) })
}

// stallWatch observes a node while it saves an item.
type stallWatch struct {
	item              *coverage.Item
	lookedAt, heardAt time.Time
	// stalled is set once the node or the leader has been silent.
	stalled bool
}

func watchStalls(i *coverage.Item) *stallWatch {
	return &stallWatch{item: i, lookedAt: time.Now(), heardAt: time.Now()}
}

func (w *stallWatch) look(s *store.Snapshot) {
	now := time.Now()
	if now.Sub(w.lookedAt) > leaderStall {
		w.stalled = true
	}
	w.lookedAt = now
	if silent(s, w.item) {
		w.stalled = true
	} else {
		w.heardAt = now
	}
}

// expired reports whether the node has been silent for too long. Until then, restic may well be at work.
func (w *stallWatch) expired() bool { return w.lookedAt.Sub(w.heardAt) > patience }

// owedRun returns the scheduled time whose run has failed for a silent node, or nil, and whether such a node is back.
func owedRun(s *store.Snapshot, plan *skep.BackupPlan) (scheduledAt *timestamppb.Timestamp, due bool) {
	run := repeatable(plan)
	if run == nil {
		return nil, false
	}
	for _, i := range slices.Concat(coverage.SavedGroups(s)...) {
		result := coverage.Result(s, i.Id)
		failedForSilence := result.NodeSilent && result.Error != ""
		if !failedForSilence || i.Node == nil {
			continue
		}
		scheduledAt = run.ScheduledAt
		if !silent(s, i) {
			return scheduledAt, true
		}
	}
	return scheduledAt, false
}

// repeatable returns the latest scheduled run if it has failed by itself and may be repeated, and otherwise nil.
func repeatable(plan *skep.BackupPlan) *skep.JobRun {
	runs := slices.DeleteFunc(slices.Clone(plan.Schedule.Runs), func(run *skep.JobRun) bool {
		return run.ScheduledAt == nil || run.StartedAt == nil
	})
	if len(runs) == 0 {
		return nil
	}
	latest := runs[0]
	if latest.Result != skep.JobRun_FAILED || wasStopped(latest) {
		return nil
	}
	attempts := slices.DeleteFunc(runs, func(run *skep.JobRun) bool { return !run.ScheduledAt.AsTime().Equal(latest.ScheduledAt.AsTime()) })
	if len(attempts) >= maxRunsPerTime {
		return nil
	}
	return latest
}
