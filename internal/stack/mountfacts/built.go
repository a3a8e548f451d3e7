package mountfacts

import (
	"context"
	"path"
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/anonymous"
	"skep/internal/data/claims"
	"skep/internal/data/imagevolume"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/store"
)

// This file finds out which files an image has where a project's service would have an anonymous volume.

// describeImage completes what a node has said about the image of a service. That and the result are nil if it is unknown.
func (in *Inspector) describeImage(ctx context.Context, s *store.Snapshot, service *skep.StackService, ofNode *skep.ImageVolumes,
) *skep.ImageVolumes {
	c, known := service.Spec.Task.GetContainer(), ofNode
	if known == nil {
		known = in.read(ctx, c, nil)
	}
	if known == nil {
		return nil
	}
	old, _ := s.Services.Named(service.Spec.Annotations.Name)
	paths := pathsToExamine(old, service, known)
	var doubtful []string
	if ofNode == nil { // otherwise a node has looked for their files
		doubtful = doubtfulPaths(old, service, known)
	}
	if len(paths)+len(doubtful) == 0 {
		return known
	}
	image, fromLayers := proto.CloneOf(known), in.read(ctx, c, slices.Concat(paths, doubtful))
	for _, p := range doubtful {
		// The VOLUME of a pulled image is mostly data, which a slow registry must not cost a new service.
		countsAsData := old == nil && slices.Contains(known.Paths, p)
		if fromLayers.GetFingerprints()[p] != "" {
			image.WithFiles = append(image.WithFiles, p)
		} else if fromLayers == nil && !countsAsData {
			image.Unexamined = append(image.Unexamined, p)
		}
	}
	image.Fingerprints = map[string]string{}
	for _, p := range paths {
		fingerprint := fromLayers.GetFingerprints()[p]
		// A node sees the files behind a symbolic link too, but only in the paths that the image declares.
		isEmpty := fromLayers != nil || slices.Contains(ofNode.GetPaths(), p)
		if fingerprint != "" {
			image.Fingerprints[p] = fingerprint[:imagevolume.FingerprintDigits]
		} else if !isEmpty || slices.Contains(ofNode.GetWithFiles(), p) {
			image.Unexamined = append(image.Unexamined, p)
		}
	}
	return image
}

// isOwnBuild reports whether the project builds the image of a service. A deploy from files without the build, as in CI,
// does not change that. old may be nil.
func isOwnBuild(old *api.Service, service *skep.StackService) bool {
	isBuilt := func(m *api.Mount) bool { return imagevolume.IsBuilt(m.Source) }
	return service.Buildable || state.UsesShippedImage(service.Spec.Task) || slices.ContainsFunc(lookup.MountsOf(old.GetSpec().GetTask()), isBuilt)
}

// followsBuild reports whether the files that the image has at a path are code. CI often builds the image, so that the
// project has no build. node_modules is code all the same.
func followsBuild(old *api.Service, service *skep.StackService, target string) bool {
	return isOwnBuild(old, service) || path.Base(target) == "node_modules"
}

// doubtfulPaths returns the paths that get a volume for data only if a pulled image has no files there. image may be nil.
func doubtfulPaths(old *api.Service, service *skep.StackService, image *skep.ImageVolumes) []string {
	if !anonymous.PrefersImageFiles(service.Spec) {
		return nil
	}
	return slices.DeleteFunc(anonymous.Paths(service.Spec, image), func(p string) bool {
		hasVolume := imagevolume.Is(store.NameOf(old), anonymous.MountAt(old.GetSpec().GetTask(), p))
		return hasVolume || claims.Temporary(p) || followsBuild(old, service, p)
	})
}

// doubtQueryOf returns the question about the doubtful paths that the files declare, or nil. A node examines those that
// the image declares anyway.
func doubtQueryOf(s *store.Snapshot, service *skep.StackService) *skep.ImageQuery {
	spec := service.GetSpec()
	old, _ := s.Services.Named(spec.GetAnnotations().GetName())
	paths := doubtfulPaths(old, service, nil)
	if len(paths) == 0 || !state.IsProject(spec) {
		return nil
	}
	return &skep.ImageQuery{Service: spec.Annotations.Name + " anonymous", Image: spec.Task.GetContainer().GetImage(), Folders: paths}
}

// pathsToExamine returns the paths whose files decide which volume they get. One that has data keeps its volume.
func pathsToExamine(old *api.Service, service *skep.StackService, image *skep.ImageVolumes) []string {
	spec := service.Spec
	return slices.DeleteFunc(anonymous.Paths(spec, image), func(p string) bool {
		if !followsBuild(old, service, p) {
			return true
		}
		deployed := anonymous.MountAt(old.GetSpec().GetTask(), p)
		isUnchanged := imagevolume.IsBuilt(deployed.GetSource()) && anonymous.SameImage(old.GetSpec().GetTask(), spec.Task)
		return claims.Temporary(p) || isUnchanged || imagevolume.HasData(store.NameOf(old), deployed)
	})
}
