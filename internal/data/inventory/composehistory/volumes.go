package composehistory

import (
	"context"
	"log/slog"
	"maps"
	"slices"

	"github.com/moby/moby/api/types/container"

	"skep/api/skep"
	"skep/internal/data/anonymous"
	"skep/internal/data/claims"
	"skep/internal/engine/localengine"
)

// composeVolumes divides the anonymous volumes of Compose into those with a substantial amount of data, each with its
// running writer or "", and the small ones. The volumes in substantial are known to have that amount.
//
// The node remembers even an unwritten volume until its container is gone, because a program such as Redis may write
// nothing before it stops. After that it remembers any that has files, because a search misses those with old times.
func (r *Recorder) composeVolumes(ctx context.Context, containers []container.Summary, mountpoints map[string]string, substantial []Folder,
) (withData map[Folder]string, small []*skep.ComposeFolder) {
	var remembered []Folder
	err := r.EditSmallVolumes(func(volumes *[]Folder) bool { remembered = *volumes; return false })
	writers := mountedAnonymousVolumes(containers, mountpoints)
	// The volumes that are mounted now come first, and so are the last to exceed the limit.
	candidates := slices.SortedFunc(maps.Keys(writers), Folder.compare)
	for _, f := range remembered {
		if _, mounted := writers[f]; !mounted && !isReplacedVolume(f, containers) {
			candidates = append(candidates, f)
		}
	}
	var unknown []string
	for _, f := range candidates {
		if !slices.Contains(substantial, f) {
			unknown = append(unknown, f.Path)
		}
	}
	searched := r.anonymous.SearchAll(unknown)

	withData = map[Folder]string{}
	var current []Folder
	for _, f := range candidates {
		found, exists := searched[f.Path]
		_, mounted := writers[f]
		switch {
		case found.HasData, mounted && slices.Contains(substantial, f):
			withData[f] = writers[f]
		case found.Written, exists && (mounted || hasFiles(f.Path)):
			current = append(current, f)
		}
	}
	current = current[:min(len(current), maxComposeFolders)]
	slices.SortFunc(current, Folder.compare)
	if err == nil && !slices.Equal(current, remembered) {
		err = r.EditSmallVolumes(func(volumes *[]Folder) bool { *volumes = current; return true })
	}
	if err != nil {
		r.Log.DebugContext(ctx, "failed to remember the anonymous volumes of Compose projects", slog.Any("error", err))
	}
	for _, f := range current {
		volume := f.reported(writers[f])
		volume.Unwritten = !searched[f.Path].Written
		small = append(small, volume)
	}
	return withData, small
}

func hasFiles(dir string) bool {
	empty, _ := holdsNothing(dir) // in doubt, it has some
	return !empty
}

// mountedAnonymousVolumes returns the directories of the containers' anonymous volumes, each with its running writer or "".
func mountedAnonymousVolumes(containers []container.Summary, mountpoints map[string]string) map[Folder]string {
	writers := map[Folder]string{}
	for _, c := range containers {
		if !localengine.IsComposeService(c) {
			continue
		}
		for _, m := range c.Mounts {
			m.Source = mountpoints[m.Name] // a list of containers may lack it
			if !anonymous.IsVolumeDirectory(m.Source) || claims.Temporary(m.Destination) {
				continue
			}
			f := folderOf(c, m)
			writers[f] = max(writers[f], writerOf(c, m))
		}
	}
	return writers
}

// isReplacedVolume reports whether f, which no container mounts, is an anonymous volume that its service has given up.
func isReplacedVolume(f Folder, containers []container.Summary) bool {
	return anonymous.IsVolumeDirectory(f.Path) && slices.ContainsFunc(containers, func(c container.Summary) bool {
		project, service := c.Labels[localengine.ComposeProjectLabel], c.Labels[localengine.ComposeServiceLabel]
		return localengine.IsComposeService(c) && project == f.Project && service == f.Service
	})
}
