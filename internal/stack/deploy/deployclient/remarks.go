package deployclient

import (
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/health/status"
	"skep/internal/images/imagechoice"
	"skep/internal/images/shipped/shippedclient"
	"skep/internal/project/compose"
	"skep/internal/service/describe"
	"skep/internal/state"
	"skep/model"
)

// This file has the warnings and notes of the steps.

func (s imageStep) noteFirstBuild(b *compose.Build) {
	s.Report.Note(fmt.Sprintf("the first deploy of %s builds its image, because no node has %s, and the registry lacks it or denies access; "+
		"later deploys build it only with --build", b.Service, b.Image))
}

func (c *Client) warnOfAcceptedLoss(service, loss string) {
	c.Report.Warn(fmt.Sprintf("service %s: accepted loss: %s", service, loss))
}

func (s imageStep) noteNewerSource(key, source string) {
	s.Report.Note(fmt.Sprintf("service %s has data, and gets a new build because %s is newer than its container under Compose; "+
		"the build could take a newer base image, unless the FROM line has a digest", key, source))
}

// noteKeptImages names the services that get an image from Compose instead of a build.
func (s imageStep) noteKeptImages(builds []build) {
	var keys []string
	for _, b := range builds {
		if b.kept == nil {
			continue
		}
		for _, user := range b.users {
			keys = append(keys, serviceKey(s.stack.Name, nameOf(user)))
		}
	}
	if len(keys) > 0 {
		s.Report.Note(fmt.Sprintf("the image that Compose has built and run is kept for %s, because a new build could take a newer base image "+
			"and convert the data; to build now, add --build. Once deployed, every 'swarmctl up' builds: "+
			"to keep the base image then, add its digest to the FROM line", strings.Join(keys, ", ")))
	}
}

func (s imageStep) warnOfUnrecordedBuild(b *compose.Build, err error) {
	s.Report.Warn(fmt.Sprintf("the deploy will build %s again, from Docker's cache, because this build cannot be recorded: %v", b.Service, err))
}

func (s imageStep) noteStalePreparation(b *compose.Build, err error) {
	s.Report.Note(fmt.Sprintf("the prepared image of %s is not used, because %v", b.Service, err))
}

func (s imageStep) noteIgnoredChanges(p shippedclient.Preparation) {
	if ignored := p.Ignored(); len(ignored) > 0 {
		s.Report.Note(fmt.Sprintf("the image of %s lacks any change made to %s since then; 'swarmctl up --build' includes those",
			p.Build.Service, strings.Join(ignored, ", ")))
	}
}

// explainChoices says what the user needs to know of the chosen images.
func (s imageStep) explainChoices(r *Resolved, chosen *chosenImages) {
	for _, c := range r.choices {
		s.explainChoice(r, chosen, c)
	}
	outdated := slices.DeleteFunc(slices.Clone(r.choices), func(c imagechoice.Choice) bool {
		_, newest, _ := strings.Cut(c.Newest, "@")
		return !isOutdated(c) || chosen.facts.IsRejected(newest)
	})
	s.noteNewerImages(outdated, "the registry has a newer image for %s", func(c imagechoice.Choice) bool {
		return c.Reason == imagechoice.Deployed && !r.idle
	})
	s.noteNewerImages(outdated, "the image that Compose has run is kept for %s, although the registry has another one", func(c imagechoice.Choice) bool {
		return c.Use.GetCompose()
	})
	s.noteNewerImages(outdated, "the image that has run before is kept for %s, although the registry has another one", func(c imagechoice.Choice) bool {
		return c.Use != nil && !c.Use.Compose && !c.Use.Restored
	})
	s.noteNewerImages(outdated, "the image of the restored backup is kept for %s, although the registry has another one", func(c imagechoice.Choice) bool {
		return c.Use.GetRestored()
	})
	s.noteNewerImages(outdated, "the image that the machine has is kept for the existing data of %s, although the registry has another one",
		func(c imagechoice.Choice) bool { return c.Reason == imagechoice.AtData })
	s.Report.Warn(lookupWarnings(chosen.missedLookups())...)
}

func (s imageStep) explainChoice(r *Resolved, chosen *chosenImages, c imagechoice.Choice) {
	key := serviceKey(r.Name, c.Service)
	if c.KeptByPolicy {
		s.Report.Note("service " + c.Service + " keeps its image because of its pull_policy, unless the command names it")
	}
	if c.Unused != nil {
		s.noteUnusedTag(key, c)
	}
	if c.Reason == imagechoice.LastRun && chosen.facts.Lookups[c.Image].Denied {
		s.Report.Warn(fmt.Sprintf("the registry lacks the image that %s has run, so only a machine that still has it can start the service", key))
	}
	for _, job := range s.jobsLeftBehind(c) {
		s.Report.Warn(fmt.Sprintf("job %s has the same tag as %s, but keeps its older image; if it is a migration, "+
			"run 'swarmctl up --pull always --no-deps %[1]s %[2]s'", job, key))
	}
	if len(c.Restored) > 0 {
		s.Report.Warn(fmt.Sprintf("service %s gets %s, but %s comes from a backup that another image may have written; "+
			"to choose the image, write it as NAME:TAG@DIGEST", key, c.Image, strings.Join(c.Restored, ", ")))
	}
	if chosen.missesLookup(c) && chosen.lookups[c.Tag].denied {
		s.warnOfDeniedSchedule(specOf(r.Services, c.Service))
	}
}

// noteUnusedTag says once for each image that a service does not get what its machine has for the tag.
func (s imageStep) noteUnusedTag(key string, c imagechoice.Choice) {
	reason := "it is not known to be a local build; to deploy the registry's image, run 'swarmctl up --pull always --no-deps " + key + "'"
	if c.Unused.IsHandBuilt {
		reason = "that build is older than the deployed image; to deploy it, build it again there"
	}
	text := fmt.Sprintf("service %s does not get the image that %s names on its machine (%.12s), because %s",
		key, c.Tag, strings.TrimPrefix(c.Unused.ImageId, "sha256:"), reason)
	if !s.Report.Repeats("service "+c.Service, text) {
		s.Report.Note(text)
	}
}

// jobsLeftBehind returns the keys of the jobs that have shared the image of a service, and that its update leaves out.
func (s imageStep) jobsLeftBehind(c imagechoice.Choice) (keys []string) {
	before := imageOf(s.deployed[c.Service])
	getsOtherDigest := before != c.Image && strings.HasPrefix(before, c.Tag+"@")
	if !getsOtherDigest || !s.Mode.IsUp() {
		return nil
	}
	for _, name := range s.stack.Inactive {
		if model.Job(s.deployed[name]) && imageOf(s.deployed[name]) == before {
			keys = append(keys, serviceKey(s.stack.Name, name))
		}
	}
	return keys
}

// warnOfDeniedSchedule is for a service whose image the registry denies. A deploy starts no run of a scheduled job, so
// nothing else would show the mistake before the first one fails.
func (s imageStep) warnOfDeniedSchedule(spec *api.ServiceSpec) {
	if !state.Scheduled(spec) {
		return
	}
	tag, _, _ := strings.Cut(imageOf(spec), "@")
	s.Report.Warn(fmt.Sprintf("scheduled job %s: the registry denies %s, so its runs will fail on a node that lacks the image; "+
		"correct the tag or the login, and try it with 'swarmctl job run %[1]s'", spec.Annotations.Name, tag))
}

// noteNewerImages names the selected services, whose tags have moved. format has a place for their keys. The command also
// updates the other services with those tags, because a migration must not get ahead of its application.
func (s imageStep) noteNewerImages(outdated []imagechoice.Choice, format string, selected func(imagechoice.Choice) bool) {
	var named, updated []imagechoice.Choice
	for _, c := range outdated {
		if selected(c) {
			named = append(named, c)
		}
		if slices.ContainsFunc(outdated, func(other imagechoice.Choice) bool { return other.Tag == c.Tag && selected(other) }) {
			updated = append(updated, c)
		}
	}
	if len(named) > 0 {
		s.Report.Note(fmt.Sprintf(format, strings.Join(keysOfChoices(s.stack.Name, named), ", ")) +
			"; to deploy it, run 'swarmctl up --pull always --no-deps " + strings.Join(keysOfChoices(s.stack.Name, updated), " ") + "'")
	}
}

// isOutdated reports whether the tag of a pinned image names another one in the registry.
func isOutdated(c imagechoice.Choice) bool {
	hasMoved := c.Newest != "" && c.Newest != c.Image
	return hasMoved && strings.HasPrefix(c.Image, c.Tag+"@")
}

// lookupWarnings returns lookupFailures with their consequence.
func lookupWarnings(lookups map[string]*imageLookup) []string {
	lines := lookupFailures(lookups)
	for i := range lines {
		lines[i] += "; the tag was not checked: services keep the digest they have, which may be outdated, " +
			"or each node resolves the image itself"
	}
	return lines
}

// ExplainBareTags names the services of a project that stay without a digest, so that a restart can change their image.
// It belongs after [Client.Plan], which pins some of them.
func (c *Client) ExplainBareTags(r *Resolved) {
	var pinned, localBuilds []imagechoice.Choice
	for _, choice := range r.choices {
		if choice.Running != "" && choice.Image == choice.Running {
			pinned = append(pinned, choice)
		}
		if choice.Image != choice.Tag || choice.Kept == nil {
			continue
		}
		key := serviceKey(r.Name, choice.Service)
		risk := fmt.Sprintf("service %s has no digest for %s, so any new task may get a newer image", key, choice.Tag)
		switch {
		case choice.Running != "" && !model.Job(specOf(r.Services, choice.Service)):
			c.Report.Warn(risk + "; to pin the one that it runs, run 'swarmctl up --force-recreate --no-deps " + key + "'")
		case choice.IsLocalBuild:
			if !c.Report.Repeats("service "+choice.Service, localBuildNote(r.Name, choice)) {
				localBuilds = append(localBuilds, choice)
			}
		case choice.Newest != "":
			c.Report.Warn(risk + "; to pin the one that it runs, write its image as " + choice.Tag + "@DIGEST")
		}
	}
	if len(pinned) > 0 {
		c.Report.Note(pinnedNote(r.Name, pinned))
	}
	if len(localBuilds) > 0 {
		c.Report.Note(localBuildNote(r.Name, localBuilds...))
	}
}

// pinnedNote is about services that get the digest of the image that they run.
func pinnedNote(stack string, choices []imagechoice.Choice) string {
	keys := keysOfChoices(stack, choices)
	subject := "service " + keys[0] + " keeps the image that it runs; for a newer one"
	if len(keys) > 1 {
		subject = "services " + describe.FirstFew(keys) + " keep the images that they run; for newer ones"
	}
	return subject + ", run 'swarmctl up --pull always --no-deps " + strings.Join(keys, " ") + "'"
}

// localBuildNote is about services whose images were built on a node, and cannot be shipped.
func localBuildNote(stack string, choices ...imagechoice.Choice) string {
	const text = "%s whatever %s on the server when a task starts, also after a crash; with a 'build:' section, only a deploy changes %s"
	keys := keysOfChoices(stack, choices)
	if len(keys) == 1 {
		return fmt.Sprintf(text, "service "+keys[0]+" runs", choices[0].Tag+" names", "its image")
	}
	return fmt.Sprintf(text, "services "+describe.FirstFew(keys)+" run", "their tags name", "an image")
}

func keysOfChoices(stack string, choices []imagechoice.Choice) (keys []string) {
	for _, c := range choices {
		keys = append(keys, serviceKey(stack, c.Service))
	}
	return keys
}

// NoteUnpinnedImages names the services that up leaves running although their tag may name a new image on the node.
// Compose would recreate them.
func (c *Client) NoteUnpinnedImages(p *Planned) {
	var keys []string
	for _, s := range p.Services {
		if p.hasUnpulledTag(s) && p.leavesRunning(s) {
			keys = append(keys, serviceKey(p.Name, nameOf(s)))
		}
	}
	if len(keys) > 0 {
		c.Report.Note(fmt.Sprintf("the tasks of %s keep the image that they started with; after 'docker build -t' on the server, run 'swarmctl up --force-recreate %s'",
			describe.FirstFew(keys), strings.Join(keys, " ")))
	}
}

// hasUnpulledTag reports whether a service has a tag without a digest, which it is not known to have pulled.
func (r *Resolved) hasUnpulledTag(s compose.Service) bool {
	if image := imageOf(s.Spec); image == "" || strings.Contains(image, "@") {
		return false
	}
	wasPulled := func(c imagechoice.Choice) bool { return c.Service == nameOf(s) && c.Running != "" }
	return !slices.ContainsFunc(r.choices, wasPulled)
}

// leavesRunning reports whether a service has tasks that keep running, and gets no new one.
func (p *Planned) leavesRunning(s compose.Service) bool {
	if model.Job(s.Spec) || status.ScaledToZero(s.Spec) {
		return false
	}
	startsTasks := func(c *skep.StackChange) bool { return c.Name == nameOf(s) && (c.Started > 0 || len(c.Replaced) > 0) }
	return !slices.ContainsFunc(p.Plan.Changes, startsTasks)
}
