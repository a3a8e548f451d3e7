package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"skep/api"
	"skep/ca"
)

const (
	// lostTasks run on the node that is lost.
	lostTasks = 1000
	// churnRate is the number of nodes that join and are removed per second.
	churnRate, churnDuration = 100, 10 * time.Second
	// removedBefore is the number of nodes removed between the two churn measurements.
	removedBefore = 6000
)

// nodes measures node failure and node churn.
func (s *suite) nodes(ctx context.Context) error {
	if err := s.nodeFailure(ctx); err != nil {
		return err
	}
	return s.nodeChurn(ctx)
}

// nodeFailure measures the time from a node being marked down until its tasks run elsewhere.
func (s *suite) nodeFailure(ctx context.Context) error {
	w, err := s.newManager(ctx, "none")
	if err != nil {
		return err
	}
	defer w.close()
	lost, err := startFleet(ctx, w.control, 1, w.addr)
	if err != nil {
		return err
	}
	defer lost.close()
	d, err := measureDeploy(ctx, w.control, lost, lostTasks)
	if err != nil {
		return err
	}
	others, err := startFleet(ctx, w.control, s.agents-1, w.addr)
	if err != nil {
		return err
	}
	defer others.close()
	lost.close()
	id := slices.Collect(maps.Keys(lost.nodes))[0]
	if err := awaitDown(ctx, w.control, id); err != nil {
		return err
	}
	began := time.Now()
	if err := awaitReplaced(ctx, w.control, d.service.Id, id); err != nil {
		return err
	}
	took := time.Since(began)
	return s.report(result{Bench: "nodes", Params: fmt.Sprintf("agents=%d, a node with %d tasks is down", s.agents, lostTasks),
		Value: took.Seconds(), Unit: "s", Check: "every slot runs on another node"})
}

func awaitDown(ctx context.Context, control api.ControlClient, id string) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for {
		r, err := control.GetNode(ctx, &api.GetNodeRequest{NodeId: id})
		if err != nil || r.GetNode().GetStatus().GetState() == api.NodeStatus_DOWN {
			return err
		}
		if err := sleep(ctx, time.Millisecond); err != nil {
			return errors.New("check failed: a disconnected node was not marked down within a minute")
		}
	}
}

// awaitReplaced waits until every slot of a service runs on another node than the lost one.
func awaitReplaced(ctx context.Context, control api.ControlClient, service, lost string) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for {
		r, err := control.ListTasks(ctx, &api.ListTasksRequest{Filters: &api.ListTasksRequest_Filters{
			ServiceIds: []string{service}, DesiredStates: []api.TaskState{api.TaskState_RUNNING}}})
		if err != nil {
			return err
		}
		slots := map[uint64]bool{}
		for _, t := range r.GetTasks() {
			if t.GetNodeId() != lost && t.GetStatus().GetState() == api.TaskState_RUNNING {
				slots[t.GetSlot()] = true
			}
		}
		if len(slots) == lostTasks {
			return nil
		}
		if err := sleep(ctx, 5*time.Millisecond); err != nil {
			return fmt.Errorf("check failed: %d of %d tasks run elsewhere after a minute", len(slots), lostTasks)
		}
	}
}

// nodeChurn measures the cost of joins and removals, before and after many removals.
func (s *suite) nodeChurn(ctx context.Context) error {
	w, err := s.newManager(ctx, "none")
	if err != nil {
		return err
	}
	defer w.close()
	token, err := workerToken(ctx, w.control)
	if err != nil {
		return err
	}
	first, core, err := w.churn(ctx, token)
	if err != nil {
		return err
	}
	if _, err := w.joinAndRemove(ctx, token, removedBefore); err != nil {
		return err
	}
	second, _, err := w.churn(ctx, token)
	if err != nil {
		return err
	}
	if err := s.report(result{Bench: "nodes", Params: fmt.Sprintf("%d joins and removals a second", churnRate), Value: core, Unit: "cores",
		Detail: "manager only", Check: "every certificate is verified against the root CA"}); err != nil {
		return err
	}
	ratio := float64(second.percentile(0.5)) / float64(first.percentile(0.5))
	return s.report(result{Bench: "nodes", Params: fmt.Sprintf("removal, p50, after %d others", removedBefore), Value: milliseconds(second.percentile(0.5)), Unit: "ms",
		Ratio: ratio, Detail: fmt.Sprintf("%.2f ms before", milliseconds(first.percentile(0.5))), Check: "each removed node is gone"})
}

// churn joins and removes nodes at churnRate. It returns the removal latencies
// and the manager's CPU usage in cores.
func (w *manager) churn(ctx context.Context, token ca.Token) (removals latencies, core float64, err error) {
	from, err := usageOf(w.pid)
	if err != nil {
		return nil, 0, err
	}
	tick := time.NewTicker(churnDuration / 10)
	defer tick.Stop()
	for range 10 {
		took, err := w.joinAndRemove(ctx, token, churnRate*int(churnDuration/time.Second)/10)
		if err != nil {
			return nil, 0, err
		}
		removals = append(removals, took...)
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil, 0, ctx.Err()
		}
	}
	to, err := usageOf(w.pid)
	return removals, coreShare(from, to), err
}

// joinAndRemove joins and removes n nodes and returns the removal latencies.
func (w *manager) joinAndRemove(ctx context.Context, token ca.Token, n int) (removals latencies, err error) {
	identities, err := joinAll(ctx, w.addr, token, n)
	if err != nil {
		return nil, err
	}
	for _, id := range identities {
		began := time.Now()
		if _, err := w.control.RemoveNode(ctx, &api.RemoveNodeRequest{NodeId: id.NodeID(), Force: true}); err != nil {
			return nil, err
		}
		removals = append(removals, time.Since(began))
	}
	return removals, nil
}
