package mounts

import (
	"path"
	"path/filepath"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/service/pin"
	"skep/internal/state"
	"skep/store"
)

// This file derives the names of folders and the reasons for pins that a leader or swarmctl up to 0.6.0 has not recorded.

// ending returns how p ends on any machine. It is "" for the project's folder and its parents.
func (p *Path) ending() string {
	return strings.TrimSuffix(path.Clean("/"+strings.TrimPrefix(p.Name+"/", "~/")), "/")
}

// keptAtTarget reports whether f, which a service already mounts at a target of p, stands for p without having its name.
// The user may also have replaced an absolute path, and a name such as ../shop/data depends on that of the checkout.
func keptAtTarget(p *Path, f Folder) bool {
	namesDecide := f.name != "" && !path.IsAbs(f.name) && filepath.IsLocal(p.Name)
	return !namesDecide && strings.HasSuffix(f.Path, p.ending())
}

// mayStandFor reports whether source ends like p, and no other mount of the project matches it better.
func (project Project) mayStandFor(p *Path, source string) bool {
	if p.ending() == "" || !strings.HasSuffix(source, p.ending()) {
		return false
	}
	matchesMore := func(o *Path) bool { return len(o.ending()) > len(p.ending()) && strings.HasSuffix(source, o.ending()) }
	namesIt := func(s Service) bool { return slices.Contains(s.HostPaths, source) }
	return !slices.ContainsFunc(project.Paths, matchesMore) && !slices.ContainsFunc(project.Services, namesIt)
}

// seemsRelative reports whether the source of a mount was a relative path, all of which a deploy lists for backups.
func seemsRelative(svc *api.Service, source string) bool { return claims.Listed(svc, source) }

// deriveReason returns the reason for which a deploy would have given svc its pin.
func deriveReason(s *store.Snapshot, svc *api.Service) skep.NodePin_Reason {
	node := pin.Node(svc.Spec.Task)
	pins := slices.DeleteFunc(slices.Clone(svc.Spec.Task.Placement.Constraints), func(c string) bool { return pin.Parse(c) == "" })
	hasFolder := func(o *api.Service) bool { return len(ProjectFolders(s, o)) > 0 }
	hasPorts := func(o *api.Service) bool { return len(LoopbackPorts(o)) > 0 }
	switch {
	case !state.IsProject(svc.Spec), !slices.Equal(pins, []string{pin.To(node)}):
		return skep.NodePin_USER
	case hasFolder(svc):
		return skep.NodePin_FOLDER
	case slices.ContainsFunc(claims.Group(claims.Project(s, svc), svc), hasFolder):
		return skep.NodePin_SHARED_VOLUME
	case hasPorts(svc), OnHostNetwork(s, svc) && slices.ContainsFunc(claims.Project(s, svc), hasPorts):
		return skep.NodePin_LOOPBACK
	}
	return skep.NodePin_USER
}
