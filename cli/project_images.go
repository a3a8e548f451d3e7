package cli

import (
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/health/status"
	"skep/internal/stack/compose"
	"skep/internal/state"
	"skep/model"
)

// keepUnchangedTags gives each service the image that its tag already has in the stack, as Compose does, and says which
// tags have moved. It replaces their lookups in byService, and removes the unneeded ones from byImage.
func (a *app) keepUnchangedTags(r *stackRequest, deployed map[string]*api.ServiceSpec, byService, byImage map[string]*imageLookup) {
	var moved []string
	clear(byImage)
	for _, s := range r.Services {
		name, tag := s.Spec.Annotations.Name, s.Spec.Task.GetContainer().GetImage()
		lookup := byService[name]
		if lookup == nil {
			continue
		}
		holder := r.holderOfTag(s, deployed)
		if holder == nil || s.PullsImage && !r.flags.onlyMissing {
			byImage[tag] = lookup
			continue
		}
		kept := holder.Task.GetContainer().GetImage()
		if lookup.err == nil && deployedDigest(holder, tag) != "" && lookup.pinned != kept {
			moved = append(moved, serviceKey(r.Name, name))
		}
		if lookup.err == nil && !strings.Contains(kept, "@") {
			a.warn(fmt.Sprintf("service %s has no digest for %s, so any new task may get a newer image; to pin it, run 'swarmctl up --pull always --no-deps %s'",
				name, tag, serviceKey(r.Name, name)))
		}
		byService[name] = &imageLookup{pinned: kept, platforms: holder.Task.GetPlacement().GetPlatforms()}
	}
	if len(moved) > 0 && !r.flags.idle {
		a.note(fmt.Sprintf("the registry has a newer image for %s; to deploy it, run 'swarmctl up --pull always --no-deps %s'",
			strings.Join(moved, ", "), strings.Join(moved, " ")))
	}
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

// holderOfTag returns the deployed spec of s if that has its tag, or else one of another service that keeps that tag.
// A new service prefers the image that it has run under Compose. The result may be nil.
func (r *stackRequest) holderOfTag(s compose.Service, deployed map[string]*api.ServiceSpec) *api.ServiceSpec {
	tag := s.Spec.Task.GetContainer().GetImage()
	hasTag := func(old *api.ServiceSpec) bool {
		image := old.GetTask().GetContainer().GetImage()
		wasBuilt := state.IsShipped(image) && sameImageLabel(old, s.Spec)
		return wasBuilt || image == tag || deployedDigest(old, tag) != ""
	}
	own := deployed[s.Spec.Annotations.Name]
	if hasTag(own) && !r.flags.idle { // a one-off task must get the image of the services that run
		return own
	}
	for _, other := range r.Services {
		if other.PullsImage && sameImageLabel(other.Spec, s.Spec) {
			return nil
		}
	}
	for _, name := range sortedKeys(deployed) {
		keepsComposeImage := own == nil && !r.flags.idle && r.mayHaveRunOtherImage(s, deployed[name])
		if hasTag(deployed[name]) && !status.ScaledToZero(deployed[name]) && !keepsComposeImage {
			return deployed[name]
		}
	}
	if hasTag(own) {
		return own
	}
	return nil
}
