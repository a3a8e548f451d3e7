package controlapi

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/machine/drainsilence"
	"skep/internal/service/stopdelay"
	"skep/internal/state"
	"skep/manager/orchestrator"
	"skep/manager/scheduler"
	"skep/model"
	"skep/store"
)

// maintenance implements skep.MaintenanceServer. It only marks tasks; the orchestrator moves them.
type maintenance struct {
	skep.UnimplementedMaintenanceServer
	control *Server
}

// Maintenance returns the server that drains, rebalances and prunes nodes.
func (s *Server) Maintenance() skep.MaintenanceServer { return &maintenance{control: s} }

// Drain drains both halves of a node. The first transaction also marks the first batch of its tasks.
func (m *maintenance) Drain(ctx context.Context, r *skep.DrainRequest) (*skep.DrainResponse, error) {
	if err := checkDeadline(r.GetDeadline()); err != nil {
		return nil, err
	}
	if r.GetForce() && r.GetDeadline() != nil {
		return nil, model.Errorf(model.Invalid, "a forced drain stops all tasks now, so it cannot have a deadline: specify only one of them")
	}
	var rest []scheduler.Move
	response := &skep.DrainResponse{}
	deadline := func(*api.Service) time.Time { return time.Time{} }
	err := m.control.store.Update(ctx, func(tx *store.Tx) error {
		machine, err := findMachine(tx.Snapshot, r.GetNodeId())
		if err != nil {
			return err
		}
		if r.GetSilence() != nil {
			if response.SilentUntil, err = drainsilence.Set(tx, machine.Engine, r.Silence); err != nil {
				return err
			}
		}
		var moves []scheduler.Move
		for _, n := range machine.Nodes() {
			n = proto.CloneOf(n)
			n.Spec = cmp.Or(n.Spec, &api.NodeSpec{})
			n.Spec.Availability = api.NodeSpec_DRAIN
			if err := tx.Update(n); err != nil {
				return err
			}
			if r.GetForce() || r.GetDeadline() != nil {
				for t := range tx.TasksOn(n.GetId()) {
					moves = append(moves, scheduler.Move{Task: t})
				}
			}
		}
		if !r.GetForce() {
			deadline = deadlineAfter(tx.Now(), r.GetDeadline(), moves)
		}
		rest, err = markBatch(tx, moves, deadline)
		return err
	})
	if err != nil {
		return nil, err
	}
	return response, m.mark(ctx, rest, deadline)
}

// Rebalance plans on a snapshot, outside the store lock. The orchestrator cancels a move that has
// become impossible since.
func (m *maintenance) Rebalance(ctx context.Context, r *skep.RebalanceRequest) (*skep.RebalanceResponse, error) {
	if err := checkDeadline(r.GetDeadline()); err != nil {
		return nil, err
	}
	s, now := m.control.store.Read(), m.control.now()
	services, err := servicesToRebalance(s, r.GetServiceIds())
	if err != nil {
		return nil, err
	}
	reporter := orchestrator.NewMoveReporter(s, now)
	plan := scheduler.Rebalance(s, services, scheduler.RebalanceOptions{
		Singles:   r.GetIncludeSingles(),
		Immovable: func(svc *api.Service) string { return reporter.Immovable(svc, r.GetIncludeLocalData()) },
	})
	response := &skep.RebalanceResponse{Truncated: plan.Truncated, Warnings: rebalanceWarnings(s, reporter, plan.Moves)}
	for _, skip := range plan.Skipped {
		response.Skipped = append(response.Skipped, &skep.SkippedObject{
			Id: skip.Service.GetId(), Name: skip.Service.GetSpec().GetAnnotations().GetName(), Reason: skip.Reason,
		})
	}
	for _, move := range plan.Moves {
		described := orchestrator.DescribeMove(s, move.Task, move.Target)
		if r.GetApply() {
			described.State = skep.TaskMove_WAITING
		}
		response.Moves = append(response.Moves, described)
	}
	if !r.GetApply() {
		return response, nil
	}
	return response, m.mark(ctx, plan.Moves, deadlineAfter(now, r.GetDeadline(), plan.Moves))
}

func servicesToRebalance(s *store.Snapshot, ids []string) ([]*api.Service, error) {
	if len(ids) == 0 {
		return slices.Collect(s.Services.All()), nil
	}
	var services []*api.Service
	for _, id := range slices.Compact(slices.Sorted(slices.Values(ids))) {
		svc, err := find[*api.Service](s, id)
		if err != nil {
			return nil, err
		}
		if svc.GetSpec().GetReplicated() == nil || model.Packs(svc) {
			return nil, model.Errorf(model.Invalid, "service %.80q cannot be rebalanced: only replicated services with the spread strategy can; leave it out",
				svc.GetSpec().GetAnnotations().GetName())
		}
		services = append(services, svc)
	}
	return services, nil
}

// ListMoves reports moves by name, with global tasks last because they only wait for the others. For a
// node, it omits what earlier rebalances left in the history.
func (m *maintenance) ListMoves(_ context.Context, r *skep.ListMovesRequest) (*skep.ListMovesResponse, error) {
	s := m.control.store.Read()
	reporter, response := orchestrator.NewMoveReporter(s, m.control.now()), &skep.ListMovesResponse{}
	if r.GetNodeId() != "" {
		machine, err := findMachine(s, r.GetNodeId())
		if err != nil {
			return nil, err
		}
		if machine.Engine.GetSpec().GetAvailability() != api.NodeSpec_DRAIN {
			return nil, model.Errorf(model.Precondition, "node %.80q is not draining: its availability is %s",
				cmp.Or(machine.Engine.GetDescription().GetHostname(), r.GetNodeId()), strings.ToLower(machine.Engine.GetSpec().GetAvailability().String()))
		}
		for _, n := range machine.Nodes() {
			for t := range s.TasksOn(n.GetId()) {
				move := reporter.On(t)
				if move != nil && move.State != skep.TaskMove_CANCELLED && (move.TargetNodeId == "" || !model.Terminal(t.GetStatus().GetState())) {
					response.Moves = append(response.Moves, move)
				}
			}
		}
	}
	for _, id := range slices.Compact(slices.Sorted(slices.Values(r.GetTaskIds()))) {
		if t, ok := s.Tasks.Get(id); ok {
			if move := reporter.On(t); move != nil {
				response.Moves = append(response.Moves, move)
			}
		}
	}
	rank := func(move *skep.TaskMove) int {
		if svc, _ := s.Services.Get(move.ServiceId); model.IsGlobal(svc.GetSpec()) {
			return 1
		}
		return 0
	}
	slices.SortFunc(response.Moves, func(a, b *skep.TaskMove) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), strings.Compare(a.Name, b.Name), strings.Compare(a.TaskId, b.TaskId))
	})
	return response, nil
}

func checkDeadline(d *durationpb.Duration) error {
	if d == nil {
		return nil
	}
	return checkPositive("deadline", d)
}

func checkPositive(name string, d *durationpb.Duration) error {
	if d.CheckValid() != nil || d.AsDuration() <= 0 {
		return model.Errorf(model.Invalid, "%s is %s: must be a positive duration such as 30m or 24h", name, d.AsDuration())
	}
	return nil
}

// deadlineAfter returns the deadline of a service's moves. If d is nil, the service decides.
func deadlineAfter(now time.Time, d *durationpb.Duration, moves []scheduler.Move) func(*api.Service) time.Time {
	tasks := map[string]int{}
	for _, move := range moves {
		tasks[move.Task.GetServiceId()]++
	}
	return func(svc *api.Service) time.Time {
		return now.Add(cmp.Or(d.AsDuration(), stopdelay.MoveDeadline(svc, stopdelay.Total(svc, tasks[svc.GetId()]))))
	}
}

// mark stores moves on their tasks, in as many transactions as it takes.
func (m *maintenance) mark(ctx context.Context, moves []scheduler.Move, deadline func(*api.Service) time.Time) error {
	for len(moves) > 0 {
		var rest []scheduler.Move
		err := m.control.store.Update(ctx, func(tx *store.Tx) (err error) {
			rest, err = markBatch(tx, moves, deadline)
			return err
		})
		if err != nil {
			return err
		}
		moves = rest
	}
	return nil
}

// markBatch stores as many moves as fit a transaction and returns the rest. It skips tasks that have
// stopped, except that a forced drain ends a stop delay. A drain overrides a move in progress, but a
// rebalance does not.
func markBatch(tx *store.Tx, moves []scheduler.Move, deadline func(*api.Service) time.Time) ([]scheduler.Move, error) {
	written, size := 0, 0
	for i, move := range moves {
		t, _ := tx.Tasks.Get(move.Task.GetId())
		svc, ok := tx.Services.Get(t.GetServiceId())
		if !ok {
			continue
		}
		active := t.GetDesiredState() == api.TaskState_RUNNING && !model.Terminal(t.GetStatus().GetState())
		endsDelay := state.Withdrawn(t) && deadline(svc).IsZero()
		alreadyMoving := move.Target != "" && state.Moving(t)
		if alreadyMoving || (!active && !endsDelay) {
			continue
		}
		if size += proto.Size(t); written > 0 && (written == maxTasksPerTx || size > maxTaskBytesPerTx) {
			return moves[i:], nil
		}
		written++
		if err := tx.Update(model.WithMove(t, model.Move{Deadline: deadline(svc), Target: move.Target})); err != nil {
			return nil, err
		}
	}
	return nil, nil
}
