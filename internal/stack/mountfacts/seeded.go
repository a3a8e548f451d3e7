package mountfacts

import (
	"context"
	"path"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/anonymous"
	"skep/internal/data/claims"
	"skep/internal/data/imagevolume"
	"skep/internal/project/compose"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// This file finds the volumes that an engine has filled from an earlier image, and that hide the files of the new one.

// seedQueryOf returns the question whether the image that a deploy replaces has files where the service keeps the volumes
// of folders or, if the project builds the image, named volumes. It returns nil if there are none. The nodes have that
// image, unlike the new one.
func seedQueryOf(s *store.Snapshot, service *skep.StackService) *skep.ImageQuery {
	spec := service.GetSpec()
	name := spec.GetAnnotations().GetName()
	old, _ := s.Services.Named(name)
	deployed := old.GetSpec().GetTask()
	// Answers are keyed by Service, and the query for the new image has the plain name. No service has one with a space.
	key := name + " as deployed"
	query := &skep.ImageQuery{Service: key, Image: deployed.GetContainer().GetImage()}
	if query.Image == spec.GetTask().GetContainer().GetImage() {
		return nil
	}
	for _, m := range lookup.MountsOf(deployed) {
		stays := anonymous.MountAt(spec.GetTask(), m.Target).GetSource() == m.Source
		if !stays || m.GetVolumeOptions().GetNocopy() {
			continue
		}
		if isFolderVolume(spec, m) || mayHideBuild(old, service, m) {
			query.Folders = append(query.Folders, path.Clean(m.Target))
		}
	}
	if len(query.Folders) == 0 {
		return nil
	}
	return query
}

// seededFolders returns the folders of query, which may be nil, in which a node has found files.
func seededFolders(answers []answer, query *skep.ImageQuery) []string {
	return slices.DeleteFunc(slices.Clone(query.GetFolders()), func(folder string) bool {
		return !slices.ContainsFunc(answers, func(a answer) bool {
			return slices.Contains(a.GetImages()[query.Service].GetWithFiles(), folder)
		})
	})
}

func isFolderVolume(spec *api.ServiceSpec, m *api.Mount) bool {
	return compose.IsFolderVolume(spec.GetAnnotations().GetLabels()[model.StackLabel], m.GetSource())
}

// mayHideBuild reports whether m is a named volume at a path where the project's build may have code or static files.
func mayHideBuild(old *api.Service, service *skep.StackService, m *api.Mount) bool {
	isNamed := claims.IsLocalVolume(m) && !imagevolume.Is(store.NameOf(old), m)
	if !isNamed || !state.IsProject(service.Spec) || !isOwnBuild(old, service) {
		return false
	}
	isForData := imagevolume.IsCarried(m) || claims.Within(m.Target, "/var/lib") || path.Base(m.Target) == "data"
	return !isForData
}

// withoutUpToDate returns the seeded folders of a service, except for the named volumes that hide nothing new. services
// are all those of the deploy. It reads the layers of both images, so it relies on the nodes to rule out empty paths.
func (in *Inspector) withoutUpToDate(ctx context.Context, s *store.Snapshot, service *skep.StackService, services []*skep.StackService,
) []string {
	var folders, named []string
	for _, target := range service.MountFacts.SeededFolders {
		m := anonymous.MountAt(service.Spec.Task, target)
		if isFolderVolume(service.Spec, m) {
			folders = append(folders, target)
		} else if needsFilesOfBuild(service, m, services) {
			named = append(named, target)
		}
	}
	if len(named) == 0 {
		return folders
	}
	next := in.read(ctx, service.Spec.Task.GetContainer(), named)
	if next == nil {
		return folders
	}
	old, _ := s.Services.Named(service.Spec.Annotations.Name)
	deployed := in.read(ctx, old.Spec.Task.GetContainer(), named)
	for _, target := range named {
		before, after := deployed.GetFingerprints()[target], next.Fingerprints[target]
		if before != "" && after != "" && before != after {
			folders = append(folders, target)
		}
	}
	return folders
}

// needsFilesOfBuild reports whether the named volume m of a service would be outdated by new files of the build. That is
// false if a service copies them there, as the plan advises. It is also false for a VOLUME that the service shares with no
// other, because that is how an image declares its data.
func needsFilesOfBuild(service *skep.StackService, m *api.Mount, services []*skep.StackService) bool {
	target, isShared := path.Clean(m.Target), false
	copiesThem := func(word string) bool { return strings.Contains(word, target+"/.") }
	for _, other := range services {
		c := other.GetSpec().GetTask().GetContainer()
		if !lookup.MountsSource(c.GetMounts(), m.Source) {
			continue
		}
		if slices.ContainsFunc(slices.Concat(c.Command, c.Args), copiesThem) {
			return false
		}
		isShared = isShared || other != service
	}
	return isShared || !slices.Contains(service.MountFacts.Image.GetPaths(), target)
}
