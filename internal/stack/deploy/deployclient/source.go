package deployclient

import (
	"cmp"
	"context"

	"skep/api/skep"
	"skep/internal/project/checkout"
)

// This file tells two projects apart that get the same name from their folders, such as shop/docker and blog/docker.

// Sources says where git has the files of a project.
type Sources struct {
	// Recorded is what earlier deploys of the stack have stored, or nil. Local describes the files on this machine.
	Recorded, Local *skep.ProjectSource
}

// findSources returns the sources of the project in dir. stored is the record of the stack's mounts.
func findSources(ctx context.Context, dir string, stored []*skep.ServiceMounts) Sources {
	repository, folder := checkout.Origin(ctx, dir)
	sources := Sources{Local: &skep.ProjectSource{Repository: repository, Folder: folder}}
	for _, service := range stored {
		if service.Source.GetGeneration() > sources.Recorded.GetGeneration() {
			sources.Recorded = service.Source
		}
	}
	return sources
}

// Differ reports whether the files are known to come from another repository or folder than the deployed ones.
func (s Sources) Differ() bool {
	recorded, local := s.Recorded, s.Local
	knowsRepositories := recorded.GetRepository() != "" && local.GetRepository() != ""
	if knowsRepositories && !checkout.SameRepository(recorded.Repository, local.Repository) {
		return true
	}
	knowsFolders := recorded.GetFolder() != "" && local.GetFolder() != ""
	return knowsFolders && recorded.Folder != local.Folder
}

// next returns what a deploy stores, or nil if nothing is known. A missing value erases nothing.
func (s Sources) next() *skep.ProjectSource {
	next := &skep.ProjectSource{
		Repository: cmp.Or(s.Local.Repository, s.Recorded.GetRepository()),
		Folder:     cmp.Or(s.Local.Folder, s.Recorded.GetFolder()),
		Generation: s.Recorded.GetGeneration() + 1,
	}
	if next.Repository == s.Recorded.GetRepository() && next.Folder == s.Recorded.GetFolder() {
		return s.Recorded
	}
	return next
}
