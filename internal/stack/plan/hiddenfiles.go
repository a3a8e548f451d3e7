package plan

import (
	"fmt"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/anonymous"
	"skep/internal/project/compose"
	"skep/internal/stack/lookup"
)

// hiddenImageFiles warns of each volume that Docker filled from an earlier image. The volume keeps those files, and so
// hides the files of the new image. Package mountfacts finds such volumes, and recognizes the service that the warning advises.
func (d *dryDeployment) hiddenImageFiles(declared *skep.StackService, written *api.Service) []string {
	var warnings []string
	for _, target := range declared.GetMountFacts().GetSeededFolders() {
		volume := anonymous.MountAt(written.GetSpec().GetTask(), target).GetSource()
		if compose.IsFolderVolume(d.Options.Name, volume) {
			warnings = append(warnings, fmt.Sprintf("volume %s keeps the files that an earlier image had at %.200s, and hides those of "+
				"the new one; to use the image's files, remove that mount", volume, target))
		} else if !d.Options.Rollback {
			warnings = append(warnings, fmt.Sprintf("its build has changed the files at %.200s, but volume %s hides them; %s",
				target, volume, d.howToUnhide(declared, volume, target)))
		}
	}
	return warnings
}

// howToUnhide advises a copy only for a volume that another service needs. Either step would harm a volume with data.
func (d *dryDeployment) howToUnhide(declared *skep.StackService, volume, target string) string {
	const condition = "that is right if the volume has data; if it has only files of the build, "
	sharesIt := func(other *skep.StackService) bool {
		return other != declared && lookup.MountsSource(lookup.MountsOf(other.Spec.Task), volume)
	}
	if !slices.ContainsFunc(d.Services, sharesIt) {
		return condition + "remove that mount"
	}
	return condition + fmt.Sprintf("overwrite them at each deploy: add a service with the same build that mounts this volume at /volume, "+
		`and has 'entrypoint: [cp, -a, %.200q, /volume]', 'user: "0"' and 'restart: "no"'`, target+"/.")
}
