package stackserver

import (
	"context"
	"path"
	"slices"
	"strings"
	"sync"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/data/claims"
	"skep/internal/images/imagechoice"
	"skep/internal/machine/pairing/pairingserver"
	"skep/internal/project/placement"
	"skep/internal/stack/autoupdate"
	"skep/internal/stack/history"
	"skep/internal/stack/plan"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
	"skep/store/collection"
	"skep/store/revision"
)

const maxTags = 2000

// imageHistory serves ImageHistory.
type imageHistory struct {
	skep.UnimplementedImageHistoryServer
	planner   *plan.Planner
	shipsTags func() bool
}

// ImageHistory returns the ImageHistory service. It needs AskNode of the Planner.
func (s *Server) ImageHistory() skep.ImageHistoryServer {
	return imageHistory{planner: s.Planner, shipsTags: s.ShipsTags}
}

// GetImageHistory returns the images that have run in a stack or on its data, and those that the nodes have for its tags.
func (h imageHistory) GetImageHistory(ctx context.Context, r *skep.GetImageHistoryRequest) (*skep.GetImageHistoryResponse, error) {
	caller := rights.From(ctx)
	if caller.Restricted() && !caller.Deploys(r.Stack) {
		return nil, caller.Admit(rights.Admins, "listing the images of another stack")
	}
	if len(r.Tags) > maxTags {
		return nil, model.Errorf(model.Invalid, "the request has %d tags, and the limit is %d: deploy fewer services at a time", len(r.Tags), maxTags)
	}
	if err := pairingserver.Await(ctx, h.planner.Store, h.planner.Now); err != nil {
		return nil, err
	}
	tags, sources := slices.DeleteFunc(slices.Clone(r.Tags), state.IsShipped), r.Sources
	if caller.Restricted() {
		tags, sources = nil, nil // they could be those of any image or data on the nodes
	}
	projects := []string{r.Stack, r.Stack + claims.OutsideSuffix}
	found := h.askNodes(placement.ForStack(h.planner.Store)(ctx, r.Stack), tags, sources, projects)

	s := h.planner.Store.Read()
	response := &skep.GetImageHistoryResponse{Tags: found.Tags, Sources: found.Sources, Deployed: deployedImages(s, r.Stack)}
	response.Rejected = autoupdate.Rejected(s, r.Stack)
	undone, removedJobs := undoneServices(s, r.Stack), history.ReadAllRevisions(s, r.Stack).RemovedJobs()
	isRequested := func(source string) bool { return slices.Contains(r.Sources, source) }
	for _, use := range found.Uses {
		if len(use.Sources) == 0 && !use.Compose && undone[use.Service] {
			continue // its image is no longer wanted, and has written nothing
		}
		takeBackRun(use, removedJobs[use.Service])
		isVisible := !caller.Restricted() || caller.Deploys(use.Project)
		if slices.Contains(projects, use.Project) || isVisible && slices.ContainsFunc(use.Sources, isRequested) {
			response.Uses = append(response.Uses, use)
		}
	}
	return response, ctx.Err()
}

// takeBackRun corrects the record of a job that a rollback has removed: its last run was taken back with the data. image is
// the one to which the rollback has returned, or "" for any other service.
func takeBackRun(use *skep.ImageUse, image string) {
	tag, digest, isPinned := strings.Cut(image, "@")
	if isPinned && !use.Compose && imagechoice.SameTag(tag, use.Tag) {
		use.Digests, use.MayBeLocal = []string{digest}, false
	}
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

// deployedImages says how each service of a stack has got its image.
func deployedImages(s *store.Snapshot, stack string) (images []*skep.DeployedImage) {
	chosenAt := revision.ImageChoices(s, stack)
	for svc := range s.Services.All() {
		if claims.StackOf(svc) != stack {
			continue
		}
		name, image := store.NameOf(svc), svc.GetSpec().GetTask().GetContainer().GetImage()
		at, isKnown := chosenAt[revision.ServiceImage{Service: name, Image: image}]
		if !isKnown { // no deploy has written it
			at = svc.GetMeta().GetUpdatedAt()
		}
		shipped, _ := collection.ShippedImages().Get(s, state.ShippedImageID(image))
		images = append(images, &skep.DeployedImage{Service: name, ChosenAt: at, BuiltOn: shipped.GetBuiltOn()})
	}
	return images
}

// askNodes returns what the paired nodes know, in their order.
func (h imageHistory) askNodes(ctx context.Context, tags, sources, projects []string) *skep.GetImageHistoryResponse {
	s := h.planner.Store.Read()
	index, machines := claims.NewIndex(s), claims.Paired(s)
	request := &skep.NodeTakeInventory{Tags: tags}
	for _, source := range sources {
		if path.IsAbs(source) {
			request.SoughtFolders = append(request.SoughtFolders, source)
		}
	}
	reports := make([]*skep.VolumeReport, len(machines))
	var calls sync.WaitGroup
	for i, m := range machines {
		reports[i] = index.Inventory(m.Engine.GetId()).GetReport()
		if !claims.IsAsked(ctx, m) {
			continue
		}
		calls.Go(func() {
			if fresh, err := h.planner.AskNode(ctx, m.Engine.GetId(), request); err == nil {
				reports[i] = fresh
			}
		})
	}
	calls.Wait()
	found := &skep.GetImageHistoryResponse{}
	for i, m := range machines {
		id := m.Engine.GetId()
		found.Uses = append(found.Uses, index.ImageUsesOn(s, id, reports[i], projects...)...)
		for _, reported := range reports[i].GetTags() {
			t := proto.CloneOf(reported)
			t.NodeId = id
			if !h.canShipTo(m.Engine) {
				t.ImageId = ""
			}
			found.Tags = append(found.Tags, t)
		}
		for _, source := range sources {
			if hasSource(reports[i], source) {
				found.Sources = append(found.Sources, &skep.SourceOnNode{Source: source, NodeId: id})
			}
		}
	}
	return found
}

func (h imageHistory) canShipTo(n *api.Node) bool {
	return h.shipsTags != nil && h.shipsTags() && pair.MayServeImages(n)
}

func hasSource(report *skep.VolumeReport, source string) bool {
	isVolume := slices.ContainsFunc(report.GetVolumes(), func(v *skep.ReportedVolume) bool { return v.Name == source })
	return isVolume || slices.Contains(report.GetFoundFolders(), source)
}
