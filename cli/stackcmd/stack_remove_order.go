package stackcmd

import (
	"context"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
	"skep/internal/service/depends"
	"skep/internal/state"
)

// removeInOrder removes each service once the tasks of those that depend on it have stopped, as a stop does.
func (r *stackRemoval) removeInOrder(ctx context.Context, services []*api.Service) error {
	graph := r.dependencies(ctx, services)
	remove := func(id string) error {
		_, err := r.control.RemoveService(ctx, &api.RemoveServiceRequest{ServiceId: id})
		return err
	}
	for {
		free, needed := splitByDependents(graph, services)
		if err := removeAll(r, "service", free, remove); err != nil {
			return err
		}
		if len(needed) == 0 {
			return nil
		}
		isOfNeeded := func(t *api.Task) bool {
			return slices.ContainsFunc(needed, func(s *api.Service) bool { return s.Id == t.ServiceId })
		}
		if _, err := r.awaitStops(ctx, isOfNeeded); err != nil {
			return err
		}
		services = needed
	}
}

// dependencies returns the depends_on of a project. It is empty for a stack file, with --detach, and if the swarm has no
// revision to read, which must not keep a stack from being removed.
func (r *stackRemoval) dependencies(ctx context.Context, services []*api.Service) depends.Graph {
	graph := depends.Graph{}
	if r.flags.Detach || len(services) < 2 || !state.IsProject(services[0].Spec) {
		return graph
	}
	history, err := stackHistoryClient(r.Conn)
	if err != nil {
		return graph
	}
	stream, err := history.ReadRevision(ctx, &skep.ReadStackRevisionRequest{Stack: r.name, UndoNext: true})
	if err != nil {
		return graph
	}
	for {
		part, err := stream.Recv()
		if err != nil {
			return graph
		}
		if service := part.GetService(); service != nil {
			graph[service.GetSpec().GetAnnotations().GetName()] = service.DependsOn
		}
	}
}

// splitByDependents returns the services on which no other one depends, and the rest.
func splitByDependents(graph depends.Graph, services []*api.Service) (free, needed []*api.Service) {
	var names []string
	for _, s := range services {
		names = append(names, command.ServiceName(s))
	}
	dependents := graph.StopOrder(names)
	for _, s := range services {
		if len(dependents[command.ServiceName(s)]) == 0 {
			free = append(free, s)
		} else {
			needed = append(needed, s)
		}
	}
	if len(free) == 0 { // only swarmctl rejects a cycle
		return needed, nil
	}
	return free, needed
}
