package stackcmd

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"skep/cli/command"
	"skep/internal/sys/vfs"
)

// projectFile remembers to which swarms this user's folders have deployed their projects. It only serves safeguards,
// so no command fails because it cannot be read or written.
type projectFile struct {
	Swarms []*rememberedSwarm `json:"swarms"`
}

type rememberedSwarm struct {
	ID string `json:"id"`
	// Servers are those through which it has been reached.
	Servers  []string             `json:"servers"`
	Projects []*rememberedProject `json:"projects"`
}

type rememberedProject struct {
	Folder  string `json:"folder"`
	Name    string `json:"name"`
	Removed bool   `json:"removed,omitempty"`
}

// find returns the entry with the folder and the name of project, or nil.
func (s *rememberedSwarm) find(project rememberedProject) *rememberedProject {
	for _, p := range s.Projects {
		if p.Folder == project.Folder && p.Name == project.Name {
			return p
		}
	}
	return nil
}

// swarmsOf returns the swarms to which a project has ever been deployed.
func (f *projectFile) swarmsOf(project rememberedProject) (swarms []*rememberedSwarm) {
	for _, s := range f.Swarms {
		if s.find(project) != nil {
			swarms = append(swarms, s)
		}
	}
	return swarms
}

func (f *projectFile) add(swarmID string, servers []string, project rememberedProject) {
	i := slices.IndexFunc(f.Swarms, func(s *rememberedSwarm) bool { return s.ID == swarmID })
	if i < 0 {
		i = len(f.Swarms)
		f.Swarms = append(f.Swarms, &rememberedSwarm{ID: swarmID})
	}
	swarm := f.Swarms[i]
	swarm.Servers = slices.Compact(slices.Sorted(slices.Values(append(swarm.Servers, servers...))))
	if swarm.find(project) == nil {
		swarm.Projects = append(swarm.Projects, &project)
	}
	swarm.setRemoved(project.Name, false)
}

func (f *projectFile) markRemoved(swarmID, name string) {
	for _, s := range f.Swarms {
		if s.ID == swarmID {
			s.setRemoved(name, true)
		}
	}
}

// setRemoved applies to every folder that has deployed a project of that name.
func (s *rememberedSwarm) setRemoved(name string, removed bool) {
	for _, p := range s.Projects {
		if p.Name == name {
			p.Removed = removed
		}
	}
}

// dropDeletedFolders keeps the file small for a CI job that has a new folder each time.
func (f *projectFile) dropDeletedFolders() {
	for _, s := range f.Swarms {
		s.Projects = slices.DeleteFunc(s.Projects, func(p *rememberedProject) bool {
			_, err := os.Stat(p.Folder)
			return errors.Is(err, fs.ErrNotExist)
		})
	}
	f.Swarms = slices.DeleteFunc(f.Swarms, func(s *rememberedSwarm) bool { return len(s.Projects) == 0 })
}

func projectsPath() (string, error) {
	path, err := command.ContextsPath()
	return filepath.Join(filepath.Dir(path), "projects.json"), err
}

func loadProjects() *projectFile {
	path, err := projectsPath()
	if err != nil {
		return &projectFile{}
	}
	data, _ := os.ReadFile(path)
	file := &projectFile{}
	if json.Unmarshal(data, file) != nil || file.hasNullEntry() {
		return &projectFile{}
	}
	return file
}

func (f *projectFile) hasNullEntry() bool {
	return slices.ContainsFunc(f.Swarms, func(s *rememberedSwarm) bool { return s == nil || slices.Contains(s.Projects, nil) })
}

// editProjects applies edit to the file, one process at a time, if it can.
func editProjects(edit func(*projectFile)) {
	path, err := projectsPath()
	if err != nil || !inOwnFolder(path) {
		return
	}
	lock, err := command.LockFolderOf(path)
	if err != nil {
		return
	}
	defer lock.Close()
	file := loadProjects()
	before, _ := json.MarshalIndent(file, "", "  ") // it has only strings
	edit(file)
	if after, _ := json.MarshalIndent(file, "", "  "); bytes.Equal(before, after) {
		return
	}
	file.dropDeletedFolders()
	data, _ := json.MarshalIndent(file, "", "  ")
	_ = vfs.ReplaceFile(vfs.OS(), path, append(data, '\n'))
}

// inOwnFolder reports whether the caller owns the nearest existing folder above path. Under "sudo -E", root would
// otherwise create a folder that the user could not store contexts in.
func inOwnFolder(path string) bool {
	for dir := filepath.Dir(path); dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if info, err := os.Stat(dir); err == nil {
			return command.OwnedByCaller(info)
		}
	}
	return false
}
