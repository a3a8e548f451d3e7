package compose

import (
	"context"
	"path/filepath"
)

// VolumeNames returns the names that a swarm may have for a volume key or a relative folder of a project. It returns
// nil outside a project.
func VolumeNames(ctx context.Context, o Options, source string) []string {
	o.Compose, o.IgnoreUnsupported = true, true
	project, r := ProjectName(o), newReader(o)
	if _, err := r.locateProject(); err != nil || project == "" {
		return nil
	}
	if stack, err := Load(ctx, o); err == nil && stack.builder.config.Volumes[source].Name != "" {
		return []string{stack.builder.config.Volumes[source].Name}
	}
	names := []string{project + "_" + source}
	absolute, _ := filepath.Abs(source) // Rel then fails too
	if folder, err := filepath.Rel(r.dir, absolute); err == nil {
		names = append(names, project+"_"+plainVolumePrefix+folderKey(folder), project+"_"+coveredVolumePrefix+folderKey(folder))
	}
	return names
}
