package inspect

import (
	"context"
	"path"
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/object"
	"skep/internal/state"
	"skep/internal/volumes/claims"
	"skep/internal/volumes/imagevolume"
	"skep/internal/volumes/unnamed"
	"skep/store"
)

// This file finds out which files a project's own build puts where its service would have an anonymous volume.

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
	if len(paths) == 0 {
		return known
	}
	image, fromLayers := proto.CloneOf(known), in.read(ctx, c, paths)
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
	return service.Buildable || state.UsesShippedImage(service.Spec.Task) || slices.ContainsFunc(object.MountsOf(old.GetSpec().GetTask()), isBuilt)
}

// pathsToExamine returns the paths whose files decide which volume they get. One that has data keeps its volume.
func pathsToExamine(old *api.Service, service *skep.StackService, image *skep.ImageVolumes) []string {
	spec := service.Spec
	return slices.DeleteFunc(unnamed.Paths(spec, image), func(p string) bool {
		// CI often builds the image, so that the files have no build. node_modules is code all the same.
		mayBeCode := isOwnBuild(old, service) || path.Base(p) == "node_modules"
		if !mayBeCode {
			return true
		}
		deployed := unnamed.MountAt(old.GetSpec().GetTask(), p)
		isUnchanged := imagevolume.IsBuilt(deployed.GetSource()) && unnamed.SameImage(old.GetSpec().GetTask(), spec.Task)
		return claims.Temporary(p) || isUnchanged || imagevolume.HasData(store.NameOf(old), deployed)
	})
}
