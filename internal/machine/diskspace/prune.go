package diskspace

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state/pair"
	"skep/internal/sys/backoff"
	"skep/model"
	"skep/store"
	"skep/store/revision"
)

const pruneTimeout, recoveryWait = 10 * time.Minute, 5 * time.Second

// PruneImages implements skep.EngineDisksServer.
func (s *Server) PruneImages(ctx context.Context, r *skep.PruneImagesRequest) (*skep.PruneImagesResponse, error) {
	snapshot := s.Store.Read()
	machines, err := selectMachines(snapshot, r.GetNodeId())
	if err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(machines, pair.Machine.Paired) {
		problem := "no node is paired"
		if r.GetNodeId() != "" {
			problem = "node " + hostname(machines[0]) + " is not paired"
		}
		return nil, model.Errorf(model.Precondition,
			"%s: images can be pruned only where swarmd runs with --engine", problem)
	}
	response := &skep.PruneImagesResponse{}
	for _, m := range machines {
		if !m.Paired() && !model.RunsSwarmd(m.Engine) {
			response.Unpaired = append(response.Unpaired, hostname(m))
		}
	}
	request := &skep.NodePruneImages{Needed: neededImages(snapshot), DryRun: r.GetDryRun()}
	response.Nodes = onPaired(machines, func(m pair.Machine) *skep.NodePrune {
		result := s.prune(ctx, m, request)
		if failureOf(result) == "" && !r.GetDryRun() {
			s.setPruneFailure(m.Engine.GetId(), "")
		}
		if removed(result) > 0 && !r.GetDryRun() {
			s.record(ctx, result)
		}
		return result
	})
	return response, nil
}

// record writes the audit entry of a prune. It comes last and may fail, because a manager with a full
// disk must be able to prune.
func (s *Server) record(ctx context.Context, result *skep.NodePrune) {
	s.awaitWritable(ctx)
	detail := fmt.Sprintf("images removed: %d", removed(result))
	if err := s.Audit(ctx, "image prune", result.GetHostname(), detail); err != nil {
		s.Log.WarnContext(ctx, "failed to record an image prune",
			slog.String("node.id", result.GetNodeId()), slog.Any("error", err))
		result.Warnings = append(result.Warnings, "its images were removed, but "+err.Error())
	}
}

// awaitWritable gives the raft log time to notice the space that a prune has freed.
func (s *Server) awaitWritable(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, recoveryWait)
	defer cancel()
	retry := backoff.Backoff{Initial: 100 * time.Millisecond, Max: time.Second}
	for model.KindOf(s.Store.Update(ctx, func(*store.Tx) error { return nil })) == model.Unavailable {
		if retry.Wait(ctx) != nil {
			return
		}
	}
}

func (s *Server) prune(ctx context.Context, m pair.Machine, request *skep.NodePruneImages) *skep.NodePrune {
	defer s.expire(m.Engine.GetId())
	message := &skep.ManagerMessage{Message: &skep.ManagerMessage_PruneImages{PruneImages: request}}
	reply, err := s.ask(ctx, m, message, pruneTimeout)
	result := &skep.NodePrune{
		NodeId: m.Engine.GetId(), Hostname: hostname(m),
		Images: reply.GetPruned().GetImages(), Kept: reply.GetPruned().GetKept(), Warnings: reply.GetPruned().GetWarnings(),
	}
	if err != nil {
		result.Error = err.Error()
	}
	return result
}

func removed(result *skep.NodePrune) (n int) {
	for _, image := range result.GetImages() {
		if image.GetError() == "" {
			n++
		}
	}
	return n
}

// neededImages returns the images that a task may yet start from. A task may move to any node, so all
// nodes get the same list. Scheduled jobs are services.
func neededImages(s *store.Snapshot) []string {
	needed := map[string]bool{}
	add := func(spec *api.TaskSpec) { needed[spec.GetContainer().GetImage()] = true }
	for service := range s.Services.All() {
		add(service.GetSpec().GetTask())
		add(service.GetPreviousSpec().GetTask())
	}
	for task := range s.Tasks.All() {
		if model.Wanted(task.GetDesiredState()) { // after a paused update, its spec can be older than both
			add(task.GetSpec())
		}
	}
	for _, stack := range revision.Stacks(s) {
		for _, r := range revision.All(s, stack) {
			content, _ := revision.Content(s, stack, r) // without content, a revision cannot be restored
			for _, service := range content.GetServices() {
				add(service.GetSpec().GetTask())
			}
		}
	}
	delete(needed, "")
	return slices.Sorted(maps.Keys(needed))
}
