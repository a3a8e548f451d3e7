package plan

import (
	"fmt"
	"path"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/compose"
	"skep/internal/stack/object"
	"skep/internal/state"
	"skep/internal/volumes/claims"
	"skep/model"
	"skep/store"
)

// abandonedFolders refuses a project's service that would exchange the data of a folder for a new, empty place.
// swarmctl keeps the kind of a mount, but it cannot follow a renamed folder, a deploy user does not see the claims of
// removed services, and an older swarmctl knows no folder volumes.
func (s *simulation) abandonedFolders(svc *api.Service) []volumeNote {
	if !state.FromCompose(svc.GetSpec()) {
		return nil
	}
	stack, name := svc.GetSpec().GetAnnotations().GetLabels()[model.StackLabel], store.NameOf(svc)
	claimed := slices.DeleteFunc(claims.List(s.Before), func(c *skep.VolumeClaim) bool {
		return c.Service != name || !claims.StateOf(c).Places()
	})
	mounts := object.MountsOf(svc.GetSpec().GetTask())
	old, _ := s.Before.Services.Named(name)
	notes := s.abandonedInnerFolders(svc)
	for _, m := range mounts {
		isBind := m.Type == api.Mount_BIND && !m.Readonly && !claims.SystemPath(m.Source)
		known := object.MountsSource(object.MountsOf(old.GetSpec().GetTask()), m.Source) ||
			slices.ContainsFunc(claimed, func(c *skep.VolumeClaim) bool { return c.Volume == m.Source })
		if known || !isBind && !compose.IsFolderVolume(stack, m.Source) {
			continue
		}
		for _, c := range claimed {
			ofFolder := compose.IsFolderVolume(stack, c.Volume) || !isBind && path.IsAbs(c.Volume)
			if ofFolder && !object.MountsSource(mounts, c.Volume) {
				notes = append(notes, volumeNote{fmt.Sprintf("it would start with %s and abandon its data in %s on %s; "+
					"mount the folder that it had, or give that data up: remove the service and run '%s'",
					claims.DataName(m.Source), claims.DataName(c.Volume), c.Hostname, claims.ReleaseCommand(s.Before, c)), true})
			}
		}
	}
	return notes
}

// abandonedInnerFolders refuses a service that mounts a folder without the volume of a folder inside it. Under
// Compose, that data would stay in its place when the inner mount is removed from the files.
func (s *simulation) abandonedInnerFolders(svc *api.Service) []volumeNote {
	stack, mounts := svc.GetSpec().GetAnnotations().GetLabels()[model.StackLabel], object.MountsOf(svc.GetSpec().GetTask())
	var notes []volumeNote
	for _, c := range claims.List(s.Before) {
		outer := slices.IndexFunc(mounts, func(m *api.Mount) bool { return compose.IsInnerFolder(stack, c.Volume, m.Source) })
		if outer < 0 || object.MountsSource(mounts, c.Volume) || !claims.StateOf(c).Places() {
			continue
		}
		uses := func(other *api.Service) bool {
			return object.MountsSource(object.MountsOf(other.GetSpec().GetTask()), c.Volume)
		}
		if c.Service == store.NameOf(svc) || !slices.ContainsFunc(object.ServicesOf(s.Store.Read(), stack), uses) {
			notes = append(notes, volumeNote{fmt.Sprintf("it would mount %s and abandon the inner folder in %s on %s; "+
				"keep the mount of that folder, or give that data up: remove the service and run '%s'",
				claims.DataName(mounts[outer].Source), claims.DataName(c.Volume), c.Hostname,
				claims.ReleaseCommand(s.Before, c)), true})
		}
	}
	return notes
}
