package mountfacts

import (
	"cmp"
	"context"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/anonymous"
	"skep/internal/data/claims"
	"skep/internal/data/imagevolume"
	"skep/internal/images/imageconfig"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
	"skep/store/swarmds"
)

const (
	// nodeTimeout leaves an engine the time to create a container.
	nodeTimeout = 15 * time.Second
	// maxReaders limits the images that one request reads at a time, and maxRemembered the results that are kept.
	maxReaders, maxRemembered = 8, 1000
)

// Inspector inspects the images and paths of stacks. All exported fields are required.
type Inspector struct {
	Store *store.Store
	Ask   swarmds.Ask
	// Read returns the volumes of an image that has a digest, from its registry or from the managers, or else nil.
	// They have the fingerprints of the examined paths.
	Read func(ctx context.Context, c *api.ContainerSpec, examined []string) *skep.ImageVolumes
	// Check returns why the caller in ctx may not write a service.
	Check func(ctx context.Context, s *store.Snapshot, spec *api.ServiceSpec) error

	mu sync.Mutex
	// remembered holds the results of Read, by image and examined paths.
	remembered map[string]*skep.ImageVolumes
}

// answer is the reply of one node.
type answer struct {
	node *api.Node
	*skep.NodeMounts
}

// Inspect sets the MountFacts of services. It inspects the images only of a project's services.
func (in *Inspector) Inspect(ctx context.Context, services []*skep.StackService) {
	s := in.Store.Read()
	// The plan refuses the others later, with every missing grant.
	services = slices.DeleteFunc(slices.Clone(services), func(service *skep.StackService) bool {
		return in.Check(ctx, s, inspectedPart(service)) != nil
	})
	request, queries := &skep.NodeInspectMounts{}, map[string]*skep.ImageQuery{}
	for _, service := range services {
		request.Paths = append(request.Paths, boundPaths(service)...)
		request.Paths = append(request.Paths, vanishedPaths(s, service)...)
		request.Paths = append(request.Paths, folderQueries(s, service)...)
		if query := queryOf(s, service.GetSpec()); query != nil {
			request.Images, queries[query.Service] = append(request.Images, query), query
		}
		if query := seedQueryOf(s, service); query != nil {
			request.Images = append(request.Images, query)
		}
		if query := doubtQueryOf(s, service); query != nil {
			request.Images = append(request.Images, query)
		}
	}
	slices.Sort(request.Paths)
	request.Paths = slices.Compact(request.Paths)
	answers := in.askNodes(ctx, s, request)

	var readers sync.WaitGroup
	slots := make(chan struct{}, maxReaders)
	for _, service := range services {
		facts := factsFrom(answers, service)
		facts.SeededFolders = seededFolders(answers, seedQueryOf(s, service))
		facts.NetworkPaths = networkPaths(s, answers, service)
		service.MountFacts = facts
		query := queries[service.GetSpec().GetAnnotations().GetName()]
		if query == nil {
			continue
		}
		if facts.Image != nil {
			withFiles := seededFolders(answers, doubtQueryOf(s, service))
			facts.Image.WithFiles = imageconfig.MountTargets(append(facts.Image.WithFiles, withFiles...))
		}
		slots <- struct{}{}
		readers.Go(func() {
			defer func() { <-slots }()
			facts.Image = in.describeImage(ctx, s, service, facts.Image)
			facts.SeededFolders = in.withoutUpToDate(ctx, s, service, services)
		})
	}
	readers.Wait()
}

// inspectedPart returns a spec with only what an inspection looks at. The whole spec cannot be checked yet, because it
// refers to networks and secrets that the deploy will create.
func inspectedPart(service *skep.StackService) *api.ServiceSpec {
	spec, paths := service.GetSpec(), boundPaths(service)
	c := &api.ContainerSpec{Image: spec.GetTask().GetContainer().GetImage()}
	for _, m := range lookup.MountsOf(spec.GetTask()) {
		if slices.Contains(paths, m.GetSource()) {
			c.Mounts = append(c.Mounts, m)
		}
	}
	return &api.ServiceSpec{Annotations: spec.GetAnnotations(), Task: &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: c}}}
}

// boundPaths returns the sorted sources of the bind mounts that a node needs to have already.
func boundPaths(service *skep.StackService) []string {
	var paths []string
	for _, m := range lookup.MountsOf(service.GetSpec().GetTask()) {
		source := m.GetSource()
		isNeeded := claims.KindOf(nil, m).IsHostPath() || lookup.MayCreateTemporary(service, m)
		if !isNeeded || !path.IsAbs(source) || strings.Contains(source, "{{") {
			continue
		}
		if !m.GetBindOptions().GetCreatemountpoint() && !slices.Contains(service.CreatedFolders, source) {
			paths = append(paths, source)
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// vanishedPaths returns the folders that the client is about to create, although the deployed service mounts them.
func vanishedPaths(s *store.Snapshot, service *skep.StackService) []string {
	old, _ := s.Services.Named(service.GetSpec().GetAnnotations().GetName())
	return slices.DeleteFunc(slices.Clone(service.CreatedFolders), func(folder string) bool {
		return !lookup.MountsSource(lookup.MountsOf(old.GetSpec().GetTask()), folder)
	})
}

// folderQueries returns the bound paths of a project's service with a final slash, if it could run on another machine.
// A node calls such a path OTHER only if it is a folder on a network file system.
func folderQueries(s *store.Snapshot, service *skep.StackService) (queries []string) {
	if !state.IsProject(service.GetSpec()) || !lookup.HasSeveralMachines(s) {
		return nil
	}
	for _, p := range boundPaths(service) {
		queries = append(queries, p+"/")
	}
	return queries
}

// networkPaths returns the bound paths that every machine has on a network file system, or does not have. Where a share is
// not mounted, a task would find an empty folder.
func networkPaths(s *store.Snapshot, answers []answer, service *skep.StackService) (paths []string) {
	if len(answers) < len(claims.Paired(s)) {
		return nil
	}
	for _, query := range folderQueries(s, service) {
		source := strings.TrimSuffix(query, "/")
		isShare := func(a answer) bool { return a.GetPaths()[query] == skep.NodePath_OTHER }
		mayBeLocal := func(a answer) bool { return !isShare(a) && a.GetPaths()[source] != skep.NodePath_MISSING }
		if slices.ContainsFunc(answers, isShare) && !slices.ContainsFunc(answers, mayBeLocal) {
			paths = append(paths, source)
		}
	}
	return paths
}

// queryOf returns the question about the image of spec, or nil. The files of a path that has an image volume with data no
// longer matter, so it counts as mounted.
func queryOf(s *store.Snapshot, spec *api.ServiceSpec) *skep.ImageQuery {
	c := spec.GetTask().GetContainer()
	if c.GetImage() == "" || !state.IsProject(spec) {
		return nil
	}
	query := &skep.ImageQuery{Service: spec.GetAnnotations().GetName(), Image: c.Image}
	for _, m := range c.Mounts {
		if !anonymous.IsMount(m) {
			query.Mounted = append(query.Mounted, path.Clean(m.GetTarget()))
		}
	}
	old, _ := s.Services.Named(query.Service)
	for _, m := range lookup.MountsOf(old.GetSpec().GetTask()) {
		if imagevolume.HasData(query.Service, m) {
			query.Mounted = append(query.Mounted, path.Clean(m.Target))
		}
	}
	return query
}

// askNodes returns the answers by the ID of their nodes. It does not wait for a node that fails to report its volumes.
func (in *Inspector) askNodes(ctx context.Context, s *store.Snapshot, request *skep.NodeInspectMounts) []answer {
	if len(request.Images)+len(request.Paths) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	x := claims.NewIndex(s)
	machines := slices.DeleteFunc(claims.Asked(ctx, claims.Paired(s)), func(m pair.Machine) bool {
		return model.NodeLost(m.Engine) || x.Inventory(m.Engine.GetId()).GetError() != ""
	})
	answers := make([]answer, len(machines))
	var calls sync.WaitGroup
	for i, m := range machines {
		calls.Go(func() {
			reply, _ := in.Ask(ctx, m, &skep.ManagerMessage{Message: &skep.ManagerMessage_InspectMounts{InspectMounts: request}})
			answers[i] = answer{m.Engine, reply.GetMounts()}
		})
	}
	calls.Wait()
	slices.SortFunc(answers, func(a, b answer) int { return cmp.Compare(a.node.GetId(), b.node.GetId()) })
	return answers
}

// factsFrom returns what the nodes say about a service. Without a digest, each node may have another image of that
// name, so only those that can run the service count.
func factsFrom(answers []answer, service *skep.StackService) *skep.MountFacts {
	facts, task := &skep.MountFacts{}, service.GetSpec().GetTask()
	hasDigest, paths := strings.Contains(task.GetContainer().GetImage(), "@"), boundPaths(service)
	for _, a := range answers {
		image := a.GetImages()[service.GetSpec().GetAnnotations().GetName()]
		sameImage := hasDigest || model.MeetsConstraints(a.node, task.GetPlacement())
		if facts.Image == nil && image != nil && sameImage {
			facts.Image = &skep.ImageVolumes{Paths: imageconfig.MountTargets(image.Paths), WithFiles: imageconfig.MountTargets(image.WithFiles)}
			facts.Image.LacksStartInterval = image.LacksStartInterval
			facts.Image.ServesNothing = image.ServesNothing
		}
		for _, edited := range a.GetEdited() {
			if slices.Contains(paths, edited.Path) {
				facts.Edited = append(facts.Edited, edited)
			}
		}
		for _, moved := range a.GetMoved() {
			if slices.Contains(paths, moved.Path) || slices.Contains(service.CreatedFolders, moved.Path) {
				facts.Moved = append(facts.Moved, moved)
			}
		}
		for _, p := range paths {
			if kind, known := a.GetPaths()[p]; known {
				facts.Paths = append(facts.Paths, &skep.NodePath{NodeId: a.node.GetId(), Path: p, Kind: kind, Prospect: a.GetProspects()[p]})
			}
		}
	}
	return facts
}

// read remembers its results, because a deploy follows its plan and a registry may limit downloads. The caller must not
// modify them.
func (in *Inspector) read(ctx context.Context, c *api.ContainerSpec, examined []string) *skep.ImageVolumes {
	if !strings.Contains(c.Image, "@") {
		return nil
	}
	key := strings.Join(append([]string{c.Image}, examined...), "\x00")
	in.mu.Lock()
	volumes := in.remembered[key]
	in.mu.Unlock()
	if volumes != nil {
		return volumes
	}
	volumes = in.Read(ctx, c, examined)
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.remembered == nil || len(in.remembered) >= maxRemembered {
		in.remembered = map[string]*skep.ImageVolumes{}
	}
	in.remembered[key] = volumes
	return volumes
}
