package compose

import (
	"context"
	"path/filepath"

	"skep/api/skep"
)

// VolumeNames returns the names that a swarm may have for a volume key or a relative folder of a project. It returns
// nil outside a project. stored has the paths of the folders on the nodes.
func VolumeNames(ctx context.Context, o Options, source string, stored []*skep.ServiceMounts) []string {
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
		for _, service := range stored {
			for _, p := range service.Paths {
				if p.Name == filepath.ToSlash(folder) {
					names = append(names, p.Source)
				}
			}
		}
	}
	return names
}
