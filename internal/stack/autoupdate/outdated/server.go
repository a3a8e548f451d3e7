package outdated

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/distribution/reference"
	"golang.org/x/sync/errgroup"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/data/claims"
	"skep/internal/images/logins"
	"skep/internal/stack/autoupdate"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

const (
	timeLimit = 2 * time.Minute
	// Each registry has its own limit, so that one that hangs does not use up the time of the others.
	repositoriesPerRegistry = 4
	concurrentRegistries    = 32
)

// Server implements the ImageUpdates service. Both fields are required.
type Server struct {
	skep.UnimplementedImageUpdatesServer
	Store  *store.Store
	Logins *logins.Server
}

// ListImageUpdates implements skep.ImageUpdatesServer.
func (s *Server) ListImageUpdates(ctx context.Context, r *skep.ListImageUpdatesRequest) (*skep.ListImageUpdatesResponse, error) {
	snapshot, caller := s.Store.Read(), rights.From(ctx)
	services, err := selectServices(snapshot, caller, r.GetStacks())
	if err != nil {
		return nil, err
	}
	response := &skep.ListImageUpdatesResponse{}
	for _, result := range s.LookUp(ctx, snapshot, services) {
		response.Services = append(response.Services, result.ImageUpdate)
	}
	return response, ctx.Err()
}

// Result is what a registry offers for the image of one service.
type Result struct {
	*skep.ImageUpdate
	// HasTag means that the registry has said what the tag names. An Error then concerns a later request.
	HasTag bool
}

// LookUp returns a result for each of the services whose image comes from a registry, in their order.
func (s *Server) LookUp(ctx context.Context, snapshot *store.Snapshot, services []*api.Service) (results []*Result) {
	caller, uses := rights.From(ctx), latestUses(snapshot)
	repositories, ids := map[string]*repository{}, map[*Result]string{}
	rejected := map[string][]*skep.RejectedImage{} // by stack
	for _, svc := range services {
		name, checked, fromRegistry := imageOf(svc, uses)
		if !fromRegistry {
			continue
		}
		stack := checked.update.Stack
		if _, known := rejected[stack]; !known {
			rejected[stack] = autoupdate.Rejected(snapshot, stack)
		}
		checked.rejected = rejected[stack]
		r := s.repositoryFor(snapshot, caller, svc, name)
		key := name.Name() + " " + r.lookups.Key()
		if repositories[key] == nil {
			repositories[key] = r
		}
		repositories[key].services = append(repositories[key].services, checked)
		results, ids[checked.update] = append(results, checked.update), svc.GetId()
	}
	checkAll(ctx, repositories)
	for _, result := range results {
		if result.Gone {
			result.LastNode = lastNode(snapshot, ids[result])
		}
	}
	return results
}

// selectServices returns the services of some stacks, or all that the caller may see, sorted by name.
func selectServices(s *store.Snapshot, caller *rights.Caller, stacks []string) (services []*api.Service, _ error) {
	found := map[string]bool{}
	for svc := range s.Services.All() {
		subject := rights.SubjectOf(svc)
		isSelected := len(stacks) == 0 || subject.Stack != "" && slices.Contains(stacks, subject.Stack)
		if isSelected && caller.Sees(subject) && !state.IsOneOff(svc.GetSpec()) {
			services, found[subject.Stack] = append(services, svc), true
		}
	}
	for _, stack := range stacks {
		if !found[stack] {
			return nil, model.Errorf(model.NotFound, "stack %.80q not found; 'swarmctl stack ls' lists them", stack)
		}
	}
	slices.SortFunc(services, func(a, b *api.Service) int { return strings.Compare(store.NameOf(a), store.NameOf(b)) })
	return services, nil
}

// imageOf returns the repository of a service's image, and what there is to compare with it.
func imageOf(svc *api.Service, uses map[string]*skep.ImageUse) (_ reference.Named, _ service, fromRegistry bool) {
	image := svc.GetSpec().GetTask().GetContainer().GetImage()
	parsed, _ := reference.ParseAnyReference(image)
	name, isNamed := parsed.(reference.Named) // a process has no image, and an ID no name
	if !isNamed || state.IsShipped(image) {
		return nil, service{}, false
	}
	update := &skep.ImageUpdate{Service: store.NameOf(svc), Stack: rights.SubjectOf(svc).Stack, Image: image}
	checked := service{update: &Result{ImageUpdate: update}}
	checked.placement = svc.GetSpec().GetTask().GetPlacement()
	checked.digestInFiles = strings.Contains(svc.GetSpec().GetAnnotations().GetLabels()[state.StackImageLabel], "@")
	if tagged, ok := reference.TagNameOnly(name).(reference.Tagged); ok {
		checked.tag = tagged.Tag()
	}
	if pinned, ok := name.(reference.Digested); ok {
		checked.digests = []string{pinned.Digest().String()}
		return reference.TrimNamed(name), checked, true
	}
	ran := uses[store.NameOf(svc)]
	switch {
	case ran.GetTag() != reference.FamiliarString(reference.TagNameOnly(name)), ran.MayBeLocal: // its image is unknown
	case len(ran.Digests) == 0: // it was built or loaded on the node
		return nil, service{}, false
	default:
		checked.digests, checked.update.Image = ran.Digests, ran.Tag+"@"+ran.Digests[0]
	}
	return reference.TrimNamed(name), checked, true
}

// latestUses returns the image that each service has last run on any node, by the name of the service.
func latestUses(s *store.Snapshot) map[string]*skep.ImageUse {
	index, latest := claims.NewIndex(s), map[string]*skep.ImageUse{}
	for n := range s.Nodes.All() {
		for _, use := range index.Inventory(n.GetId()).GetReport().GetImageUses() {
			isNewer := latest[use.Service] == nil || use.Since.AsTime().After(latest[use.Service].Since.AsTime())
			if isNewer && !use.Compose {
				latest[use.Service] = use
			}
		}
	}
	return latest
}

func (s *Server) repositoryFor(snapshot *store.Snapshot, caller *rights.Caller, svc *api.Service, name reference.Named) *repository {
	mayUseLogins := caller.Role() != skep.Rights_DEPLOY || rights.MayPull(caller.Rights.GetGrants(), name.Name())
	advice := "either the repository was removed, or it needs a valid login from 'swarmctl registry login " + reference.Domain(name) + "'"
	if scope, isStored := logins.ScopeFor(snapshot, name.Name()); isStored && !mayUseLogins {
		advice = "the stored login was not used, because the user lacks the grant --allow-registry " + scope
	}
	return &repository{
		name: name, lookups: s.Logins.LookupsFor(snapshot, svc, mayUseLogins), refusalAdvice: advice,
		nodes: slices.Collect(snapshot.Nodes.All()), lists: map[string]tagList{},
	}
}

func checkAll(ctx context.Context, repositories map[string]*repository) {
	ctx, cancel := context.WithTimeout(ctx, timeLimit)
	defer cancel()
	byRegistry := map[string][]*repository{}
	for _, r := range repositories {
		host := reference.Domain(r.name)
		byRegistry[host] = append(byRegistry[host], r)
	}
	var registries errgroup.Group
	registries.SetLimit(concurrentRegistries)
	for _, ofRegistry := range byRegistry {
		registries.Go(func() error {
			var checks errgroup.Group
			checks.SetLimit(repositoriesPerRegistry)
			for _, r := range ofRegistry {
				checks.Go(func() error { r.check(ctx); return nil })
			}
			return checks.Wait()
		})
	}
	_ = registries.Wait() // a check puts its errors into its results
}

// lastNode returns the hostname of a node that runs a service, or else of one that has run it, or "".
func lastNode(s *store.Snapshot, serviceID string) (hostname string) {
	svc, _ := s.Services.Get(serviceID)
	for t := range s.Tasks.All() {
		hasImage := t.GetSpec().GetContainer().GetImage() == svc.GetSpec().GetTask().GetContainer().GetImage()
		if t.GetServiceId() != serviceID || !hasImage || t.GetStatus().GetContainer().GetContainerId() == "" {
			continue
		}
		node, _ := s.Nodes.Get(t.GetNodeId())
		if hostname == "" || t.GetStatus().GetState() == api.TaskState_RUNNING {
			hostname = node.GetDescription().GetHostname()
		}
	}
	return hostname
}
