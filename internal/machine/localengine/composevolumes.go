package localengine

import (
	"context"
	"log/slog"
	"maps"
	"slices"

	"github.com/moby/moby/api/types/container"

	"skep/api/skep"
	"skep/internal/volumes/claims"
	"skep/internal/volumes/unnamed"
)

// composeVolumes divides the anonymous volumes of Compose into those with a substantial amount of data, each with its
// running writer or "", and the small ones. The volumes in substantial are known to have that amount.
//
// The node remembers even an unwritten volume until its container is gone, because a program such as Redis may write
// nothing before it stops.
func (d *Disk) composeVolumes(ctx context.Context, containers []container.Summary, mountpoints map[string]string, substantial []ComposeFolder,
) (withData map[ComposeFolder]string, small []*skep.ComposeFolder) {
	var remembered []ComposeFolder
	err := d.EditSmallVolumes(func(volumes *[]ComposeFolder) bool { remembered = *volumes; return false })
	writers := mountedAnonymousVolumes(containers, mountpoints)
	// The volumes that are mounted now come first, and so are the last to exceed the limit.
	candidates := slices.SortedFunc(maps.Keys(writers), ComposeFolder.compare)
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
	searched := d.ofCompose.searchAll(unknown)

	withData = map[ComposeFolder]string{}
	var current []ComposeFolder
	for _, f := range candidates {
		found, exists := searched[f.Path]
		_, mounted := writers[f]
		switch {
		case found.hasData, mounted && slices.Contains(substantial, f):
			withData[f] = writers[f]
		case found.written, mounted && exists:
			current = append(current, f)
		}
	}
	current = current[:min(len(current), maxComposeFolders)]
	slices.SortFunc(current, ComposeFolder.compare)
	if err == nil && !slices.Equal(current, remembered) {
		err = d.EditSmallVolumes(func(volumes *[]ComposeFolder) bool { *volumes = current; return true })
	}
	if err != nil {
		d.Log.DebugContext(ctx, "failed to remember the anonymous volumes of Compose projects", slog.Any("error", err))
	}
	for _, f := range current {
		volume := f.reported(writers[f])
		volume.Unwritten = !searched[f.Path].written
		small = append(small, volume)
	}
	return withData, small
}

// mountedAnonymousVolumes returns the directories of the containers' anonymous volumes, each with its running writer or "".
func mountedAnonymousVolumes(containers []container.Summary, mountpoints map[string]string) map[ComposeFolder]string {
	writers := map[ComposeFolder]string{}
	for _, c := range containers {
		if !isComposeService(c) {
			continue
		}
		for _, m := range c.Mounts {
			m.Source = mountpoints[m.Name] // a list of containers may lack it
			if !unnamed.IsAnonymousDirectory(m.Source) || claims.Temporary(m.Destination) {
				continue
			}
			f := folderOf(c, m)
			writers[f] = max(writers[f], writerOf(c, m))
		}
	}
	return writers
}

// isReplacedVolume reports whether f, which no container mounts, is an anonymous volume that its service has given up.
func isReplacedVolume(f ComposeFolder, containers []container.Summary) bool {
	return unnamed.IsAnonymousDirectory(f.Path) && slices.ContainsFunc(containers, func(c container.Summary) bool {
		return isComposeService(c) && c.Labels[composeProjectLabel] == f.Project && c.Labels[composeServiceLabel] == f.Service
	})
}
