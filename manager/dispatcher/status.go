package dispatcher

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/fencing"
	"skep/internal/project/hostsettings"
	"skep/internal/service/converge"
	"skep/internal/sites/readiness"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// maxText is the maximum stored length of a task's message or error, in bytes.
const maxText = 4 << 10

type statusUpdate = api.UpdateTaskStatusRequest_TaskStatusUpdate

// UpdateTaskStatus stores the statuses reported by the calling node and returns after the
// commit. Unknown tasks and stale statuses are ignored. Tasks of other nodes cause a Denied
// error, after the remaining updates have been applied.
func (d *Dispatcher) UpdateTaskStatus(ctx context.Context, request *api.UpdateTaskStatusRequest) (*api.UpdateTaskStatusResponse, error) {
	s, err := d.find(ctx, request.GetSessionId())
	if err != nil {
		return nil, err
	}
	checks := d.addCausesOfKills(ctx, s.node, request.GetUpdates())
	var refused refusals
	for batch := range slices.Chunk(request.GetUpdates(), batchSize) {
		if err := d.writeStatuses(ctx, s.node, batch, checks, &refused); err != nil {
			return nil, err
		}
	}
	if err := refused.err(); err != nil {
		return nil, err
	}
	return &api.UpdateTaskStatusResponse{}, nil
}

// refusals collects the errors of a request's rejected items.
type refusals struct {
	first error
	more  int
}

func (r *refusals) add(err error) {
	if r.first == nil {
		r.first = err
	} else {
		r.more++
	}
}

func (r *refusals) err() error {
	if r.more > 0 {
		return fmt.Errorf("%w, and %d more", r.first, r.more)
	}
	return r.first
}

// writeStatuses applies updates in one transaction, and bisects it if it is too large. A
// single update that is too large is rejected.
func (d *Dispatcher) writeStatuses(ctx context.Context, node string, updates []*statusUpdate, checks map[string]*skep.NodeCheck,
	refused *refusals,
) error {
	var denied refusals
	var ran []*api.Task
	err := d.store.Update(ctx, func(tx *store.Tx) error {
		for _, update := range updates {
			old, ok := tx.Tasks.Get(update.GetTaskId())
			if !ok || update.GetStatus() == nil {
				continue
			}
			if old.GetNodeId() != node {
				denied.add(model.Errorf(model.Denied, "task %s is not assigned to node %s", old.GetId(), node))
				continue
			}
			status := hostsettings.StatusToStore(old, d.accept(tx, old, update.GetStatus()))
			if status == nil {
				continue
			}
			task := readiness.TaskToStore(tx.Snapshot, old, status)
			if task == nil {
				continue
			}
			fencing.NoteEnd(tx.Snapshot, old, task)
			markRoutineExit(tx.Snapshot, converge.Exit{Before: old, After: task, Check: checks[old.GetId()]})
			if err := tx.Update(task); err != nil {
				return err
			}
			if status.GetState() == api.TaskState_RUNNING && old.GetStatus().GetState() < api.TaskState_RUNNING {
				ran = append(ran, task)
			}
		}
		return nil
	})
	if model.KindOf(err) == model.Exhausted {
		if len(updates) == 1 {
			refused.add(err)
			return nil
		}
		half := len(updates) / 2
		if err := d.writeStatuses(ctx, node, updates[:half], checks, refused); err != nil {
			return err
		}
		return d.writeStatuses(ctx, node, updates[half:], checks, refused)
	}
	if denied.first != nil {
		refused.add(denied.err())
	}
	if err != nil {
		return err
	}
	for _, task := range ran {
		d.delay.Observe(task.GetStatus().GetAppliedAt().AsTime().Sub(task.GetMeta().GetCreatedAt().AsTime()).Seconds())
	}
	return nil
}

// markRoutineExit records in the task to store that it is a worker which has exited by design. Later, its start and
// the record of its engine would be gone.
func markRoutineExit(s *store.Snapshot, exit converge.Exit) {
	svc, _ := s.Services.Get(exit.After.GetServiceId())
	if exit.IsRoutine(svc.GetSpec()) {
		state.SetRoutineExit(exit.After)
	}
}

// accept returns the status to store, or nil to ignore the report. A task's state never
// moves backwards, and a node may report only ACCEPTED through REJECTED.
func (d *Dispatcher) accept(tx *store.Tx, task *api.Task, reported *api.TaskStatus) *api.TaskStatus {
	prev, state := task.GetStatus(), reported.GetState()
	if _, known := api.TaskState_name[int32(state)]; !known || state < api.TaskState_ACCEPTED || state > api.TaskState_REJECTED {
		return nil
	}
	status := model.Shallow(reported)
	if stoppedBehindAgent(task, state) {
		status.State, status.Message, status.Err = api.TaskState_SHUTDOWN, "shutdown", ""
	}
	if prev.GetState() < api.TaskState_ASSIGNED || status.GetState() < prev.GetState() {
		return nil
	}
	status.Message, status.Err = truncate(status.GetMessage()), truncate(status.GetErr())
	if status.GetTimestamp() != nil && !status.GetTimestamp().IsValid() {
		status.Timestamp = nil // it would break JSON encoding
	}
	// AppliedBy and AppliedAt are set by the manager, so leave them out of the comparison.
	status.AppliedBy, status.AppliedAt = prev.GetAppliedBy(), prev.GetAppliedAt()
	if proto.Equal(status, prev) {
		return nil
	}
	status.AppliedBy, status.AppliedAt = d.cfg.NodeID, timestamppb.New(tx.Now())
	return status
}

// truncate cuts text to maxText bytes at a character boundary.
func truncate(text string) string {
	if len(text) <= maxText {
		return text
	}
	cut := maxText
	for !utf8.RuneStart(text[cut]) {
		cut--
	}
	return strings.Clone(text[:cut]) + "…"
}

// UpdateVolumeStatus records the volumes that the calling node has unpublished and returns
// after the commit. It ignores stale reports: volumes that are unknown, not published, or
// not PENDING_NODE_UNPUBLISH. Volumes published only on other nodes cause a Denied error,
// after the remaining updates have been applied.
func (d *Dispatcher) UpdateVolumeStatus(ctx context.Context, request *api.UpdateVolumeStatusRequest) (*api.UpdateVolumeStatusResponse, error) {
	s, err := d.find(ctx, request.GetSessionId())
	if err != nil {
		return nil, err
	}
	var refused refusals
	for batch := range slices.Chunk(request.GetUpdates(), batchSize) {
		err := d.store.Update(ctx, func(tx *store.Tx) error {
			for _, update := range batch {
				volume, ok := tx.Volumes.Get(update.GetId())
				if !ok || !update.GetUnpublished() || len(volume.GetPublishStatus()) == 0 {
					continue
				}
				published := model.PublishedTo(volume, s.node)
				if published == nil {
					refused.add(model.Errorf(model.Denied, "volume %s is not published on node %s", volume.GetId(), s.node))
					continue
				}
				if published.GetState() != api.VolumePublishStatus_PENDING_NODE_UNPUBLISH {
					continue
				}
				published = model.Shallow(published)
				published.State = api.VolumePublishStatus_PENDING_UNPUBLISH
				if err := tx.Update(model.WithPublished(volume, s.node, published)); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	if err := refused.err(); err != nil {
		return nil, err
	}
	return &api.UpdateVolumeStatusResponse{}, nil
}
