package deployserver

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/service/depends"
	"skep/internal/stack/history"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/internal/sys/escape"
	"skep/model"
	"skep/store"
)

// This file stops a stack for a rollback with data. Unlike a stop of the stack, it also ends the one-off jobs, and waits
// for a node that is down.

// unstoppedTasks returns the tasks of a stack that have a node and have not ended, also those of removed services.
// Like activeServices, it omits what the running rollback leaves untouched.
func unstoppedTasks(s *store.Snapshot, stack string) (tasks []*api.Task) {
	untouched := runningDataRollback(s, stack).GetUntouched()
	for t := range s.Tasks.All() {
		if slices.Contains(untouched, t.GetServiceAnnotations().GetName()) {
			continue
		}
		_, hasNode := s.Nodes.Get(t.NodeId)
		if hasNode && lookup.Belongs(t.GetServiceAnnotations(), stack) && !model.Terminal(t.GetStatus().GetState()) {
			tasks = append(tasks, t)
		}
	}
	return tasks
}

// unreachableNodes returns the nodes that may run a task of a stack and cannot be told to stop it, sorted by name.
func unreachableNodes(s *store.Snapshot, stack string) (nodes []*api.Node) {
	for _, t := range unstoppedTasks(s, stack) {
		n, _ := s.Nodes.Get(t.NodeId)
		if n.GetStatus().GetState() != api.NodeStatus_READY && !slices.Contains(nodes, n) {
			nodes = append(nodes, n)
		}
	}
	slices.SortFunc(nodes, func(a, b *api.Node) int { return strings.Compare(state.NodeName(a), state.NodeName(b)) })
	return nodes
}

func unreachableText(n *api.Node) string {
	name := state.NodeName(n)
	return fmt.Sprintf("node %s is unreachable, so the stack's tasks there may still run and would reach the restored data: "+
		"bring that node back or, if its machine is off for good, run 'swarmctl node rm --force %s'", name, escape.Argument(name))
}

// activeServices returns the services of a stack that may start tasks, without its one-off jobs.
func activeServices(s *store.Snapshot, stack string) []*api.Service {
	untouched := runningDataRollback(s, stack).GetUntouched()
	return slices.DeleteFunc(lookup.ServicesOf(s, stack), func(v *api.Service) bool {
		return state.StackStopped(v.Spec) || lookup.HasCompleted(s, v) || slices.Contains(untouched, store.NameOf(v))
	})
}

func oneOffJobs(s *store.Snapshot, stack string) (jobs []*api.Service) {
	for v := range s.Services.All() {
		if state.IsOneOff(v.Spec) && lookup.Belongs(v.Spec.GetAnnotations(), stack) {
			jobs = append(jobs, v)
		}
	}
	return jobs
}

// hasStopped reports whether no task of a stack runs, or can start.
func hasStopped(s *store.Snapshot, stack string) bool {
	return len(activeServices(s, stack)) == 0 && len(oneOffJobs(s, stack)) == 0 && len(unstoppedTasks(s, stack)) == 0
}

// stopStack removes the one-off jobs, and stops each service whose dependents have stopped.
func (b *dataRollback) stopStack(ctx context.Context) error {
	ctx = b.cfg.Audit(ctx)
	s, stack := b.planner.Store.Read(), b.record.Stack
	for _, job := range oneOffJobs(s, stack) {
		_, err := b.planner.Control(b.planner.Store).RemoveService(ctx, &api.RemoveServiceRequest{ServiceId: job.Id})
		if lookup.IgnoreNotFound(err) != nil {
			return err
		}
	}
	return b.stopInOrder(ctx, stack, activeServices(s, stack), unstoppedTasks(s, stack))
}

// stopInOrder stops each service in active whose dependents have all stopped. A dependent has not stopped if it is in active
// itself, or has one of the given tasks. Callers repeat the call until every service has stopped.
func (l *Leader) stopInOrder(ctx context.Context, stack string, active []*api.Service, tasks []*api.Task) error {
	if len(active) == 0 {
		return nil
	}
	var unstopped []string
	for _, t := range tasks {
		unstopped = append(unstopped, t.GetServiceAnnotations().GetName())
	}
	for _, v := range active {
		unstopped = append(unstopped, store.NameOf(v))
	}
	awaited := depends.Of(l.planner.Store.Read(), stack).StopOrder(unstopped)
	for _, v := range active {
		if len(awaited[store.NameOf(v)]) > 0 {
			continue
		}
		if err := setStopped(ctx, l.planner.Store, store.NameOf(v), true); err != nil {
			return err
		}
	}
	return nil
}

// stopRest stops the services that stopStack has yet to reach, without waiting for their dependents.
func (b *dataRollback) stopRest(ctx context.Context) error {
	for _, v := range activeServices(b.planner.Store.Read(), b.record.Stack) {
		if err := setStopped(b.cfg.Audit(ctx), b.planner.Store, store.NameOf(v), true); err != nil {
			return err
		}
	}
	return nil
}

// resumableServices returns the services that a start of the stack would bring back after stopStack.
func resumableServices(s *store.Snapshot, stack string) (names []string) {
	content := &skep.StackContent{}
	for _, dependencies := range depends.Of(s, stack) {
		content.Services = append(content.Services, &skep.StackService{DependsOn: dependencies})
	}
	for _, v := range activeServices(s, stack) {
		if !history.RunsOnce(content, &skep.StackService{Spec: v.Spec}) {
			names = append(names, store.NameOf(v))
		}
	}
	return names
}

// resumeStack starts the services that the rollback has stopped. They still have their specs and their data.
func (b *dataRollback) resumeStack(ctx context.Context) error {
	for _, name := range b.record.Resumable {
		if err := setStopped(b.cfg.Audit(ctx), b.planner.Store, name, false); err != nil {
			return err
		}
	}
	return nil
}

func setStopped(ctx context.Context, in *store.Store, name string, stopped bool) error {
	return in.Update(ctx, func(tx *store.Tx) error {
		v, exists := tx.Services.Named(name)
		if !exists || state.StackStopped(v.Spec) == stopped {
			return nil
		}
		return tx.Update(withStopped(v, stopped))
	})
}
