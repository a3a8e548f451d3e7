package nodelinkserver

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/service/describe"
	"skep/model"
	"skep/store"
)

// statsTimeout is how long a node may take to measure its tasks.
const statsTimeout = 10 * time.Second

// Stats implements skep.TunnelServer.
func (s *Server) Stats(ctx context.Context, r *skep.StatsRequest) (*skep.StatsResponse, error) {
	if len(r.GetNodeIds()) > 0 {
		return s.machineStats(ctx, r.NodeIds)
	}
	snapshot := s.Store.Read()
	services, err := selectServices(snapshot, rights.From(ctx), r.GetServiceIds())
	if err != nil {
		return nil, err
	}
	var tasks []placed
	byMachine := map[string][]placed{}
	for _, service := range services {
		own := started(snapshot, service.GetId())
		slices.SortFunc(own, func(a, b placed) int {
			return cmp.Or(cmp.Compare(a.task.GetSlot(), b.task.GetSlot()), strings.Compare(a.hostname(), b.hostname()),
				model.ByCreation(a.task, b.task))
		})
		tasks = append(tasks, own...)
	}
	for _, p := range tasks {
		byMachine[p.machine.Engine.GetId()] = append(byMachine[p.machine.Engine.GetId()], p)
	}

	response, measured := &skep.StatsResponse{}, map[string]*skep.TaskStats{}
	var mu sync.Mutex
	var nodes sync.WaitGroup
	for id, own := range byMachine {
		nodes.Go(func() {
			answers, err := s.measure(ctx, own)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				silent := &skep.SilentNode{NodeId: id, Hostname: own[0].hostname(), Reason: err.Error()}
				response.SilentNodes = append(response.SilentNodes, silent)
			}
			for i, answer := range answers {
				measured[own[i].task.GetId()] = answer
			}
		})
	}
	nodes.Wait()
	for _, p := range tasks {
		if stats, ok := measured[p.task.GetId()]; ok {
			stats.TaskId, stats.ServiceId, stats.Name = p.task.GetId(), p.task.GetServiceId(), describe.TaskName(p.task)
			stats.NodeId, stats.Hostname = p.machine.Engine.GetId(), p.hostname()
			stats.MemoryLimitBytes = uint64(p.task.GetSpec().GetResources().GetLimits().GetMemoryBytes())
			response.Tasks = append(response.Tasks, stats)
		}
	}
	slices.SortFunc(response.SilentNodes, func(a, b *skep.SilentNode) int {
		return strings.Compare(a.GetHostname(), b.GetHostname())
	})
	return response, nil
}

// selectServices returns the services with the given IDs, or all that the caller may see, by name.
func selectServices(s *store.Snapshot, caller *rights.Caller, ids []string) ([]*api.Service, error) {
	hidden := func(service *api.Service) bool { return !caller.Sees(rights.SubjectOf(service)) }
	var services []*api.Service
	if len(ids) == 0 {
		services = slices.DeleteFunc(slices.Collect(s.Services.All()), hidden)
	}
	for _, id := range ids {
		service, ok := s.Services.Get(id)
		if !ok || hidden(service) {
			return nil, model.Errorf(model.NotFound, "service %.80q not found", id)
		}
		services = append(services, service)
	}
	slices.SortFunc(services, func(a, b *api.Service) int { return strings.Compare(store.NameOf(a), store.NameOf(b)) })
	return slices.Compact(services), nil
}

// measure asks one machine about its tasks, and returns an answer for each in the same order.
func (s *Server) measure(ctx context.Context, tasks []placed) ([]*skep.TaskStats, error) {
	ctx, cancel := context.WithTimeout(ctx, statsTimeout)
	defer cancel()
	measure := &skep.NodeMeasure{}
	for _, p := range tasks {
		measure.TaskIds = append(measure.TaskIds, p.task.GetId())
	}
	request := &skep.ManagerMessage{Message: &skep.ManagerMessage_Measure{Measure: measure}}
	reply, err := s.Links.Ask(ctx, tasks[0].machine, request)
	answers := reply.GetMeasured().GetTasks()
	switch {
	case err != nil && ctx.Err() != nil:
		return nil, model.Errorf(model.Unavailable, "its swarmd sent no reply within %v", statsTimeout)
	case err != nil:
		return nil, err
	case len(answers) != len(tasks):
		return nil, model.Errorf(model.Internal, "its swarmd measured %d of %d tasks", len(answers), len(tasks))
	}
	return answers, nil
}
