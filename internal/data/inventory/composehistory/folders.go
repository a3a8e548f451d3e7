package composehistory

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/moby/moby/api/types/container"

	"skep/api/skep"
	"skep/internal/data/hostfolders"
	"skep/internal/data/mounts"
	"skep/internal/engine/localengine"
)

const maxComposeFolders = 200

// Folder is a stored skep.ComposeFolder. The node remembers these, because "docker compose down" removes the
// only containers that show where a project has its data.
type Folder struct {
	Project     string `json:"project"`
	Service     string `json:"service"`
	ProjectPath string `json:"project_path"`
	Path        string `json:"path"`
	Target      string `json:"target"`
}

func (f Folder) compare(o Folder) int {
	return cmp.Or(strings.Compare(f.Project, o.Project), strings.Compare(f.Path, o.Path), strings.Compare(f.Service, o.Service),
		strings.Compare(f.Target, o.Target), strings.Compare(f.ProjectPath, o.ProjectPath))
}

func (f Folder) reported(writer string) *skep.ComposeFolder {
	return &skep.ComposeFolder{Project: f.Project, Service: f.Service, ProjectPath: f.ProjectPath, Path: f.Path, Target: f.Target, Writer: writer}
}

// Folders returns the folders with files that the containers mount, or that earlier ones did, and the anonymous
// volumes that have too little data to count among them. mountpoints has the directories of the volumes by name.
func (r *Recorder) Folders(ctx context.Context, containers []container.Summary, mountpoints map[string]string,
) (reported, small []*skep.ComposeFolder) {
	var stored []Folder
	err := r.EditFolders(func(folders *[]Folder) bool { stored = *folders; return false })
	writers := mountedFolders(containers)
	withData, small := r.composeVolumes(ctx, containers, mountpoints, stored)
	maps.Copy(writers, withData)
	// The folders that are mounted now come first, and so are the last to exceed the limit.
	current := slices.DeleteFunc(slices.SortedFunc(maps.Keys(writers), Folder.compare), func(f Folder) bool {
		empty, _ := holdsNothing(f.Path) // swarmd may see other files than the engine
		return empty
	})
	for _, f := range stored {
		if _, mounted := writers[f]; mounted || isReplacedVolume(f, containers) {
			continue
		}
		if empty, err := holdsNothing(f.Path); !empty && !errors.Is(err, fs.ErrNotExist) {
			current = append(current, f)
		}
	}
	current = current[:min(len(current), maxComposeFolders)]
	if slices.SortFunc(current, Folder.compare); err == nil && !slices.Equal(current, stored) {
		err = r.EditFolders(func(folders *[]Folder) bool { *folders = current; return true })
	}
	if err != nil {
		r.Log.DebugContext(ctx, "failed to remember the folders of Compose projects", slog.Any("error", err))
	}
	for _, f := range current {
		reported = append(reported, f.reported(writers[f]))
	}
	return reported, small
}

// mountedFolders returns the paths in or beside their projects that containers mount, each with its running writer or "".
// Other paths are the host's, and reading one could wake a disk or hang on a network share.
func mountedFolders(containers []container.Summary) map[Folder]string {
	writers := map[Folder]string{}
	for _, c := range containers {
		dir := c.Labels[localengine.ComposePathLabel]
		if !filepath.IsAbs(dir) || localengine.IsTask(c.Labels, c.Names...) {
			continue
		}
		around := cmp.Or(strings.TrimSuffix(filepath.Dir(dir), "/"), dir) + "/"
		for _, m := range c.Mounts {
			if !strings.HasPrefix(m.Source+"/", around) || !hostfolders.IsHostPath(m) {
				continue
			}
			f := folderOf(c, m)
			writers[f] = max(writers[f], writerOf(c, m))
		}
	}
	return writers
}

func folderOf(c container.Summary, m container.MountPoint) Folder {
	return Folder{
		Project: c.Labels[localengine.ComposeProjectLabel], Service: c.Labels[localengine.ComposeServiceLabel],
		ProjectPath: c.Labels[localengine.ComposePathLabel], Path: filepath.Clean(m.Source), Target: m.Destination,
	}
}

// writerOf returns the name of c if it runs and can write to m, and otherwise "".
func writerOf(c container.Summary, m container.MountPoint) string {
	if !m.RW || !localengine.MayWrite(c) {
		return ""
	}
	return localengine.NameOf(c)
}

// holdsNothing reports whether path is known to be no folder, or one with nothing but files such as .gitkeep.
func holdsNothing(path string) (bool, error) {
	dir, err := os.OpenFile(path, os.O_RDONLY|syscall.O_DIRECTORY, 0)
	if err != nil {
		return errors.Is(err, syscall.ENOTDIR), err
	}
	defer dir.Close()
	const moreThanAllPlaceholders = 32
	names, err := dir.Readdirnames(moreThanAllPlaceholders)
	if err != nil && !errors.Is(err, io.EOF) {
		return false, err
	}
	return len(slices.DeleteFunc(names, mounts.IsPlaceholder)) == 0, nil
}
