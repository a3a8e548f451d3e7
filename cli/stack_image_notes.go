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
func (a *app) explainImages(r *stackRequest, facts *imagechoice.Facts, choices []imagechoice.Choice, lookups map[string]*imageLookup) {
	var moved, kept []string
	deciding := map[string]*imageLookup{} // the lookups whose failure matters
	for _, c := range choices {
		key := serviceKey(r.Name, c.Service)
		switch c.Reason {
		case imagechoice.Unchanged:
			if c.KeptByPolicy {
				a.note("service " + c.Service + " keeps its image because of its pull_policy, unless the command names it")
			}
		case imagechoice.Deployed:
			if c.Newest != "" && c.Image == c.Tag && !strings.Contains(c.Tag, "@") {
				a.warn(fmt.Sprintf("service %s has no digest for %s, so any new task may get a newer image; to pin it, run 'swarmctl up --pull always --no-deps %s'",
					c.Service, c.Tag, key))
			}
			if isOutdated(c) && !r.flags.idle {
				moved = append(moved, key)
			}
		case imagechoice.LastRun:
			kept = append(kept, key)
			if facts.Lookups[c.Image].Denied {
				a.warn(fmt.Sprintf("the registry lacks the image that Compose has run for %s, so only the machine that ran it can start the service", key))
			}
		default:
			if lookup := lookups[c.Tag]; lookup != nil && facts.Mode != imagechoice.PullNever {
				deciding[c.Tag] = lookup
			}
		}
	}
	if len(moved) > 0 {
		a.note(fmt.Sprintf("the registry has a newer image for %s; to deploy it, run 'swarmctl up --pull always --no-deps %s'",
			strings.Join(moved, ", "), strings.Join(moved, " ")))
	}
	if len(kept) > 0 {
		a.note(fmt.Sprintf("the image that Compose has run is kept for %s, although the registry has another one; "+
			"to deploy that, run 'swarmctl up --pull always --no-deps %s'", strings.Join(kept, ", "), strings.Join(kept, " ")))
	}
	r.uncheckedTags = uncheckedTags(deciding)
	a.warn(lookupWarnings(deciding)...)
	for _, c := range choices {
		if lookup := deciding[c.Tag]; lookup != nil && lookup.denied && c.Reason >= imagechoice.Registry {
			a.warn(scheduleWarnings(r.specOf(c.Service), c.Tag)...)
		}
	}
}

// isOutdated reports whether the tag of a pinned image names another one in the registry.
func isOutdated(c imagechoice.Choice) bool {
	return c.Newest != "" && c.Newest != c.Image && strings.HasPrefix(c.Image, c.Tag+"@")
}

// scheduleWarnings warns about a scheduled job whose image the registry denies. A deploy starts no run, so
// nothing else would show the mistake before the first one fails.
func scheduleWarnings(spec *api.ServiceSpec, image string) []string {
	if !state.Scheduled(spec) {
		return nil
	}
	return []string{fmt.Sprintf("scheduled job %s: the registry denies %s, so its runs will fail on a node that lacks the image; "+
		"correct the tag or the login, and try it with 'swarmctl job run %[1]s'", spec.Annotations.Name, image)}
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
		startsTasks := func(c *skep.StackChange) bool { return c.Name == name && (c.Started > 0 || len(c.Replaced) > 0) }
		switch {
		case image == "", strings.Contains(image, "@"):
		case model.Job(s.Spec), status.ScaledToZero(s.Spec), slices.ContainsFunc(plan.Changes, startsTasks):
		default:
			keys = append(keys, serviceKey(r.Name, name))
		}
	}
	if len(keys) > 0 {
		a.note(fmt.Sprintf("the tasks of %s keep the image that they started with; after 'docker build -t' on the server, run 'swarmctl up --force-recreate %s'",
			strings.Join(keys, ", "), strings.Join(keys, " ")))
	}
}
