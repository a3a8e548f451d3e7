package compose

import (
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"skep/api/skep"
)

// This file finds the data that a renamed project folder has taken with it, as after "mv shop shop.old" and a new clone
// at "shop". It needs no running task. For one that runs, the node finds the folder wherever it has gone.

// findFormerFolder returns where the folder is now from which a service was last deployed on this machine. It returns ""
// if that is still the project's folder, or if neither it nor a folder above it has only been renamed.
func (s serviceTranslator) findFormerFolder() string {
	i := slices.IndexFunc(s.swarm.Stored, func(r *skep.ServiceMounts) bool { return r.Service == s.serviceName(s.Name) })
	if i < 0 {
		return ""
	}
	record := s.swarm.Stored[i]
	inode := record.FolderInode
	if inode == 0 || inode == inodeOf(s.dir) {
		return ""
	}
	for renamed := s.dir; renamed != filepath.Dir(renamed); renamed = filepath.Dir(renamed) {
		below, _ := filepath.Rel(renamed, s.dir)         // both are absolute
		siblings, _ := os.ReadDir(filepath.Dir(renamed)) // an unreadable folder has none to compare
		for _, sibling := range siblings {
			candidate := filepath.Join(filepath.Dir(renamed), sibling.Name(), below)
			if sibling.IsDir() && inodeOf(candidate) == inode && !wasDeployedFrom(record, candidate) {
				return candidate
			}
		}
	}
	return ""
}

// wasDeployedFrom reports whether a service has mounted the files of a project folder at their present path. That folder is
// then another checkout, whose inode has stayed in the record after an undo or a rollback.
func wasDeployedFrom(record *skep.ServiceMounts, dir string) bool {
	return slices.ContainsFunc(record.Paths, func(p *skep.ProjectPath) bool {
		return filepath.IsLocal(p.Name) && p.Source == filepath.Join(dir, p.Name)
	})
}

// inodeOf returns 0 for a path that cannot be examined. The device is left out, because a reboot can change its number.
func inodeOf(path string) uint64 {
	var stat syscall.Stat_t
	if syscall.Stat(path, &stat) != nil {
		return 0
	}
	return stat.Ino
}

// compareWithFormer tells the leader if source, which the service has mounted before, lacks files that it had.
func (s serviceTranslator) compareWithFormer(m *relativeMount, source string) {
	if m.Folder.Path != source || m.inHome {
		return
	}
	project := s.findFormerFolder()
	if project == "" {
		return
	}
	former := filepath.Join(project, m.Relative)
	if file := MissingFile(former, source); file != "" {
		s.extras.movedFolders = append(s.extras.movedFolders, &skep.MovedFolder{Path: source, Former: former, MissingFile: file})
	}
}
