package cli

import (
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/health/status"
	"skep/internal/stack/imagechoice"
	"skep/internal/state"
	"skep/model"
)

// explainImages prints what the user needs to know of the chosen images, and notes which tags were not checked.
func (a *app) explainImages(r *stackRequest, facts *imagechoice.Facts, lookups map[string]*imageLookup) {
	failed := map[string]*imageLookup{}
	for _, c := range r.images {
		key := serviceKey(r.Name, c.Service)
		if c.KeptByPolicy {
			a.note("service " + c.Service + " keeps its image because of its pull_policy, unless the command names it")
		}
		if c.Reason == imagechoice.LastRun && facts.Lookups[c.Image].Denied {
			a.warn(fmt.Sprintf("the registry lacks the image that %s has run, so only a machine that still has it can start the service", key))
		}
		for _, job := range r.jobsLeftBehind(c, facts) {
			a.warn(fmt.Sprintf("job %s has the same tag as %s, but keeps its older image; if it is a migration, "+
				"run 'swarmctl up --pull always --no-deps %[1]s %[2]s'", job, key))
		}
		if len(c.Restored) > 0 {
			a.warn(fmt.Sprintf("service %s gets %s, but %s comes from a backup that another image may have written; "+
				"to choose the image, write it as NAME:TAG@DIGEST", key, c.Image, strings.Join(c.Restored, ", ")))
		}
		if lookup := lookups[c.Tag]; lookup != nil && lookup.err != nil && neededLookup(c, facts) {
			failed[c.Tag] = lookup
			a.warn(scheduleWarnings(r.specOf(c.Service), lookup)...)
		}
	}
	a.noteNewerImages(r, "the registry has a newer image for %s", func(c imagechoice.Choice) bool {
		return c.Reason == imagechoice.Deployed && !r.flags.idle
	})
	a.noteNewerImages(r, "the image that Compose has run is kept for %s, although the registry has another one", func(c imagechoice.Choice) bool {
		return c.Use.GetCompose()
	})
	a.noteNewerImages(r, "the image that has run before is kept for %s, although the registry has another one", func(c imagechoice.Choice) bool {
		return c.Use != nil && !c.Use.Compose && !c.Use.Restored
	})
	a.noteNewerImages(r, "the image of the restored backup is kept for %s, although the registry has another one", func(c imagechoice.Choice) bool {
		return c.Use.GetRestored()
	})
	r.uncheckedTags = uncheckedTags(failed)
	a.warn(lookupWarnings(failed)...)
}

// jobsLeftBehind returns the keys of the jobs that have shared the image of a service, and that its update leaves out.
func (r *stackRequest) jobsLeftBehind(c imagechoice.Choice, facts *imagechoice.Facts) (keys []string) {
	imageOf := func(name string) string { return facts.Deployed[name].GetTask().GetContainer().GetImage() }
	if before := imageOf(c.Service); before == c.Image || !strings.HasPrefix(before, c.Tag+"@") || !r.flags.everyday {
		return nil
	}
	for _, name := range r.Inactive {
		if model.Job(facts.Deployed[name]) && imageOf(name) == imageOf(c.Service) {
			keys = append(keys, serviceKey(r.Name, name))
		}
	}
	return keys
}

// neededLookup reports whether a service would have got its image from the registry, had that answered.
func neededLookup(c imagechoice.Choice, facts *imagechoice.Facts) bool {
	if c.Reason == imagechoice.Unchecked && strings.Contains(c.Tag, "@") {
		return false // the image is deployed, and cannot have changed
	}
	wantsRegistry := c.Reason == imagechoice.Unchecked || c.Reason == imagechoice.OnNode || c.Reason == imagechoice.Unpinned
	return wantsRegistry && (facts.Mode != imagechoice.PullNever || c.Reason == imagechoice.Unpinned && !c.IsLocalBuild)
}

// noteNewerImages names the selected services whose tag has moved. format has a place for their keys.
func (a *app) noteNewerImages(r *stackRequest, format string, selected func(imagechoice.Choice) bool) {
	var keys []string
	for _, c := range r.images {
		if isOutdated(c) && selected(c) {
			keys = append(keys, serviceKey(r.Name, c.Service))
		}
	}
	if len(keys) > 0 {
		a.note(fmt.Sprintf(format, strings.Join(keys, ", ")) + "; to deploy it, run 'swarmctl up --pull always --no-deps " + strings.Join(keys, " ") + "'")
	}
}

// explainBareTags names the services of a project that stay without a digest, so that a restart can change their image.
func (a *app) explainBareTags(r *stackRequest) {
	var pinned, localBuilds []imagechoice.Choice
	for _, c := range r.images {
		key := serviceKey(r.Name, c.Service)
		if c.Running != "" && c.Image == c.Running {
			pinned = append(pinned, c)
		}
		if c.Image != c.Tag || c.Kept == nil {
			continue
		}
		risk := fmt.Sprintf("service %s has no digest for %s, so any new task may get a newer image", key, c.Tag)
		switch {
		case c.Running != "" && !model.Job(r.specOf(c.Service)):
			a.warn(risk + "; to pin the one that it runs, run 'swarmctl up --force-recreate --no-deps " + key + "'")
		case c.IsLocalBuild:
			if !r.notes.repeats("service "+c.Service, localBuildNote(r.Name, c)) {
				localBuilds = append(localBuilds, c)
			}
		case c.Newest != "":
			a.warn(risk + "; to pin the one that it runs, write its image as " + c.Tag + "@DIGEST")
		}
	}
	if len(pinned) > 0 {
		a.note(pinnedNote(r.Name, pinned))
	}
	if len(localBuilds) > 0 {
		a.note(localBuildNote(r.Name, localBuilds...))
	}
}

// pinnedNote is about services that get the digest of the image that they run.
func pinnedNote(stack string, choices []imagechoice.Choice) string {
	keys := keysOfChoices(stack, choices)
	subject := "service " + keys[0] + " keeps the image that it runs; for a newer one"
	if len(keys) > 1 {
		subject = "services " + firstFew(keys, strings.Clone) + " keep the images that they run; for newer ones"
	}
	return subject + ", run 'swarmctl up --pull always --no-deps " + strings.Join(keys, " ") + "'"
}

// localBuildNote is about services whose images were built on a node.
func localBuildNote(stack string, choices ...imagechoice.Choice) string {
	const text = "%s whatever %s on the server when a task starts, also after a crash; with a 'build:' section, only a deploy changes %s"
	keys := keysOfChoices(stack, choices)
	if len(keys) == 1 {
		return fmt.Sprintf(text, "service "+keys[0]+" runs", choices[0].Tag+" names", "its image")
	}
	return fmt.Sprintf(text, "services "+firstFew(keys, strings.Clone)+" run", "their tags name", "an image")
}

func keysOfChoices(stack string, choices []imagechoice.Choice) (keys []string) {
	for _, c := range choices {
		keys = append(keys, serviceKey(stack, c.Service))
	}
	return keys
}

// isOutdated reports whether the tag of a pinned image names another one in the registry.
func isOutdated(c imagechoice.Choice) bool {
	return c.Newest != "" && c.Newest != c.Image && strings.HasPrefix(c.Image, c.Tag+"@")
}

// scheduleWarnings warns about a scheduled job whose image the registry denies. A deploy starts no run, so
// nothing else would show the mistake before the first one fails.
func scheduleWarnings(spec *api.ServiceSpec, lookup *imageLookup) []string {
	if !state.Scheduled(spec) || !lookup.denied {
		return nil
	}
	tag, _, _ := strings.Cut(spec.Task.GetContainer().GetImage(), "@")
	return []string{fmt.Sprintf("scheduled job %s: the registry denies %s, so its runs will fail on a node that lacks the image; "+
		"correct the tag or the login, and try it with 'swarmctl job run %[1]s'", spec.Annotations.Name, tag)}
}

// noteUnpinnedImages names the services that up leaves running although their tag may name a new image on the node.
// Compose would recreate them.
func (a *app) noteUnpinnedImages(r *stackRequest, plan *skep.StackPlan) {
	if !r.flags.everyday || !r.flags.deploys || r.flags.prepares {
		return
	}
	var keys []string
	for _, s := range r.Services {
		name, image := s.Spec.Annotations.Name, s.Spec.Task.GetContainer().GetImage()
		wasPulled := func(c imagechoice.Choice) bool { return c.Service == name && c.Running != "" }
		startsTasks := func(c *skep.StackChange) bool { return c.Name == name && (c.Started > 0 || len(c.Replaced) > 0) }
		switch {
		case image == "", strings.Contains(image, "@"), slices.ContainsFunc(r.images, wasPulled):
		case model.Job(s.Spec), status.ScaledToZero(s.Spec), slices.ContainsFunc(plan.Changes, startsTasks):
		default:
			keys = append(keys, serviceKey(r.Name, name))
		}
	}
	if len(keys) > 0 {
		a.note(fmt.Sprintf("the tasks of %s keep the image that they started with; after 'docker build -t' on the server, run 'swarmctl up --force-recreate %s'",
			firstFew(keys, strings.Clone), strings.Join(keys, " ")))
	}
}
