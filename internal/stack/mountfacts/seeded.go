package mountfacts

import (
	"path"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/anonymous"
	"skep/internal/project/compose"
	"skep/internal/stack/lookup"
	"skep/model"
	"skep/store"
)

// seedQueryOf returns the question whether the image that spec replaces has files where the service keeps the volumes
// of folders, or nil. The nodes have that image, unlike the new one.
func seedQueryOf(s *store.Snapshot, spec *api.ServiceSpec) *skep.ImageQuery {
	name, stack := spec.GetAnnotations().GetName(), spec.GetAnnotations().GetLabels()[model.StackLabel]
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
		if stays && compose.IsFolderVolume(stack, m.Source) && !m.GetVolumeOptions().GetNocopy() {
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
