package backupchoice

import (
	"fmt"
	"slices"
	"strings"

	"skep/api/skep"
	"skep/internal/stack/history"
	"skep/internal/state"
	"skep/internal/sys/escape"
)

// This file says where a plan may not do what the user expects of it.

// maxNamedImages limits the images that a note names.
const maxNamedImages = 5

// notesOnVersion says which version stays if a plan changes no image, and how to take the last update back instead.
func (c *chooser) notesOnVersion(plan *skep.DataRollbackPlan) []string {
	images, changesImage := c.stayingImages()
	if changesImage || len(images) == 0 {
		return nil
	}
	if more := len(images) - maxNamedImages; more > 0 {
		images = append(images[:maxNamedImages], fmt.Sprintf("and %d more", more))
	}
	notes := []string{"No image changes: the stack keeps " + strings.Join(images, ", ") + "."}
	// After an undo or a plain rollback, the images are back already, and this plan completes the way back.
	if c.all.WasUpdatedAfter(plan.Backup.Revision) {
		return notes
	}
	back := c.wayBack(c.runs())
	if back == nil {
		return notes
	}
	command := fmt.Sprintf("swarmctl stack rollback --with-data --to %d --snapshot %.8s", back.revision, back.snapshotID)
	for _, name := range c.request.Except {
		command += " --except " + escape.Argument(name)
	}
	return append(notes, fmt.Sprintf("To take the last update back instead, with the data of %s, run '%s %s'.",
		timeText(back.time), command, escape.Argument(c.request.Stack)))
}

// stayingImages returns the sorted tags of the lasting services, unless the requested revision has another image for one.
func (c *chooser) stayingImages() (images []string, changesImage bool) {
	for _, service := range c.target.Services {
		name, image := service.Spec.Annotations.Name, service.Spec.GetTask().GetContainer().GetImage()
		present, exists := c.s.Services.Named(name)
		if !exists || image == "" || history.RunsOnce(c.target, service) {
			continue
		}
		if present.Spec.GetTask().GetContainer().GetImage() != image {
			return nil, true
		}
		tag, _, _ := strings.Cut(image, "@")
		if state.IsShipped(image) {
			tag = "the shipped image of " + name
		}
		images = append(images, tag)
	}
	slices.Sort(images)
	return slices.Compact(images), false
}

// editedSettingsWarnings names the restored settings that the tasks of the backup's time had not started with.
func editedSettingsWarnings(plan *skep.DataRollbackPlan) (warnings []string) {
	for _, s := range snapshotsOf(plan) {
		for _, path := range s.Context.GetEditedPaths() {
			text := fmt.Sprintf("%s had changed since its task started when this backup was made, so it may return with settings for a later version", path)
			if path == s.Name {
				text += "; if so, put the old files back, and add --except " + escape.Argument(path)
			} else { // excepting the folder around it would also keep the data in that
				text += "; if so, put the old files back afterwards, and restart the service"
			}
			warnings = append(warnings, text)
		}
	}
	return warnings
}
