package stack

import (
	"context"
	"slices"
	"sync"

	"skep/api/skep"
	"skep/internal/access"
	"skep/internal/docker/pairserver"
	"skep/internal/placement"
	"skep/internal/stack/plan"
	"skep/internal/state"
	"skep/internal/volumes/claims"
	"skep/model"
	"skep/store"
	"skep/store/revision"
)

const maxTags = 2000

// imageHistory serves ImageHistory.
type imageHistory struct {
	skep.UnimplementedImageHistoryServer
	planner *plan.Planner
}

// ImageHistory returns the ImageHistory service. It needs AskNode of the Planner.
func (s *Server) ImageHistory() skep.ImageHistoryServer { return imageHistory{planner: s.Planner} }

// GetImageHistory returns the images that have run in a stack or on its data, and those that the nodes have for its tags.
func (h imageHistory) GetImageHistory(ctx context.Context, r *skep.GetImageHistoryRequest) (*skep.GetImageHistoryResponse, error) {
	caller := access.From(ctx)
	if caller.Restricted() && !caller.Deploys(r.Stack) {
		return nil, caller.Admit(access.Admins, "listing the images of another stack")
	}
	if len(r.Tags) > maxTags {
		return nil, model.Errorf(model.Invalid, "the request has %d tags, and the limit is %d: deploy fewer services at a time", len(r.Tags), maxTags)
	}
	if err := pairserver.Await(ctx, h.planner.Store, h.planner.Now); err != nil {
		return nil, err
	}
	tags := slices.DeleteFunc(slices.Clone(r.Tags), state.IsShipped)
	if caller.Restricted() {
		tags = nil // they could be those of any image on the nodes
	}
	projects := []string{r.Stack, r.Stack + claims.OutsideSuffix}
	uses, found := h.askNodes(placement.ForStack(h.planner.Store)(ctx, r.Stack), tags, projects)

	response, undone := &skep.GetImageHistoryResponse{Tags: found}, undoneServices(h.planner.Store.Read(), r.Stack)
	isRequested := func(source string) bool { return slices.Contains(r.Sources, source) }
	for _, use := range uses {
		if len(use.Sources) == 0 && !use.Compose && undone[use.Service] {
			continue // its image is no longer wanted, and has written nothing
		}
		isVisible := !caller.Restricted() || caller.Deploys(use.Project)
		if slices.Contains(projects, use.Project) || isVisible && slices.ContainsFunc(use.Sources, isRequested) {
			response.Uses = append(response.Uses, use)
		}
	}
	return response, ctx.Err()
}

// undoneServices returns the services that a stack no longer has, and whose last deploy has failed.
func undoneServices(s *store.Snapshot, stack string) map[string]bool {
	undone := map[string]bool{}
	for _, r := range revision.List(s, stack) {
		content, _ := revision.Content(s, stack, r) // nil if it was not kept
		for _, service := range content.GetServices() {
			name := service.Spec.Annotations.Name
			_, exists := s.Services.Named(name)
			undone[name] = !exists && r.Outcome == skep.StackRevision_FAILED
		}
	}
	return undone
}

// askNodes returns what the paired nodes know, in their order.
func (h imageHistory) askNodes(ctx context.Context, tags, projects []string) (uses []*skep.ImageUse, found []*skep.NodeTag) {
	s := h.planner.Store.Read()
	index, machines := claims.NewIndex(s), claims.Paired(s)
	reports := make([]*skep.VolumeReport, len(machines))
	var calls sync.WaitGroup
	for i, m := range machines {
		reports[i] = index.Inventory(m.Engine.GetId()).GetReport()
		if !claims.IsAsked(ctx, m) {
			continue
		}
		calls.Go(func() {
			if fresh, err := h.planner.AskNode(ctx, m.Engine.GetId(), &skep.NodeTakeInventory{Tags: tags}); err == nil {
				reports[i] = fresh
			}
		})
	}
	calls.Wait()
	for i, m := range machines {
		uses = append(uses, index.ImageUsesOn(s, m.Engine.GetId(), reports[i], projects...)...)
		for _, t := range reports[i].GetTags() {
			found = append(found, &skep.NodeTag{Tag: t.Tag, Absent: t.Absent, Digests: t.Digests, NodeId: m.Engine.GetId()})
		}
	}
	return uses, found
}
