package cli

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/compose"
	stackobject "skep/internal/stack/object"
	"skep/internal/stack/ship"
	"skep/internal/text/escape"
)

// This file implements up --prepare, and the reuse of its builds.

// prepare has the nodes pull the images of a plan, whose builds are uploaded already. It fails if a deploy would be
// refused for another reason than that Compose still runs.
func (a *app) prepare(ctx context.Context, r *stackRequest, plan *skep.StackPlan, flags waitFlags) error {
	faults := r.faultsOf(plan)
	r.markExposures(plan)
	printNotes(a.Err, r.deployNotes(r.notes.withoutRepeats(plan)))
	a.warn(plan.Warnings...)
	a.note(plan.Notes...)
	if faults != nil {
		return fmt.Errorf("%w\nNo service was changed. Correct that, and run 'swarmctl up --prepare' again", faults)
	}
	if err := a.pullImages(ctx, r, flags); err != nil {
		return err
	}
	if len(plan.Losses) > 0 { // some remedies begin with stopping Compose, so the images have to be ready first
		a.note("the images are prepared, but a deploy would be refused")
		return a.refuseLosses(plan)
	}
	if a.format == "json" {
		return a.printPlanJSON(plan)
	}
	fmt.Fprintf(a.Out, "Prepared the images of %s. No service was changed.\n", r.Name)
	if len(r.built) > 0 {
		fmt.Fprintf(a.Out, "The swarm keeps the built images for %.0f hours.\n", ship.PreparedFor.Hours())
	}
	if plan.ComposeMustStop != "" {
		fmt.Fprintln(a.Out, escape.Line(plan.ComposeMustStop)+".")
	}
	return nil
}

// pullImages waits until the nodes have the images that a deploy would start.
func (a *app) pullImages(ctx context.Context, r *stackRequest, flags waitFlags) error {
	conn, err := r.conn.dial()
	if err != nil {
		return err
	}
	options := r.options()
	options.Record = &skep.StackRecord{Id: rand.Text()}
	var response *skep.PullImagesResponse
	err = poller{a.conn, a.Err}.await(ctx, operation{
		name: r.Name, what: "the nodes to pull the images", see: "swarmctl up --prepare", flags: flags,
		poll: func(ctx context.Context) (_ step, err error) {
			response, err = streamStack(ctx, skep.NewPreparationsClient(conn), skep.PreparationsClient.PullImages, r, options)
			return pullStep(response.GetPending()), err
		},
	})
	if err != nil {
		return err
	}
	for _, pull := range response.Failed {
		a.warn(fmt.Sprintf("service %s: node %s cannot get its image, so a task could not start there: %s", pull.Service, pull.NodeName, pull.Error))
	}
	return nil
}

func pullStep(pending []*skep.ImagePull) step {
	if len(pending) == 0 {
		return step{text: "the nodes have the images", reached: true}
	}
	var pulls []string
	for _, pull := range pending {
		text := pull.Service + " on " + pull.NodeName
		if pull.Error != "" {
			text += " (" + pull.Error + ")"
		}
		pulls = append(pulls, text)
	}
	return step{text: "pulling the image of " + strings.Join(pulls, ", ")}
}

// buildOrReuse returns the image of a build for one platform. The first deploy of a service uses the image that up
// --prepare has built, because a project that comes from Compose is down meanwhile. Later deploys always build. The
// bases in adopted are not built.
func (a *app) buildOrReuse(ctx context.Context, builder *ship.Builder, r *stackRequest, b *stackBuild, platform string,
	adopted map[*compose.Build]bool, current map[string]*api.ServiceSpec,
) (*ship.Image, error) {
	build := func() (*ship.Image, error) {
		r.hasBuilt = true
		return a.build(ctx, builder, b.Build, platform, maps.Clone(adopted))
	}
	preparation := ship.Preparation{Build: b.Build, Platform: platform, Data: dataPaths(r.Services, r.builds(), b.Context)}
	if !r.mayUse(preparation, b.users, current) {
		return build()
	}
	if r.flags.prepares {
		fingerprint := preparation.Fingerprint(ctx)
		image, err := build()
		if err != nil {
			return nil, err
		}
		if err := preparation.Record(ctx, fingerprint, image); err != nil {
			a.warn(fmt.Sprintf("the deploy will build %s again, from Docker's cache, because this build cannot be recorded: %v", b.Service, err))
		}
		return image, nil
	}
	image, err := preparation.Image(ctx)
	if err == nil {
		fmt.Fprintf(a.Err, "Using the image of %s for %s that 'swarmctl up --prepare' has built\n", b.Service, platform)
		if ignored := preparation.Ignored(); len(ignored) > 0 {
			a.note(fmt.Sprintf("the image of %s lacks any change made to %s since then; 'swarmctl up --build' includes those",
				b.Service, strings.Join(ignored, ", ")))
		}
		return image, ship.SetComposeTags(ctx, b.Build, image) // which --prepare has left alone
	}
	if errors.Is(err, ship.ErrSourcesChanged) {
		a.note(fmt.Sprintf("the prepared image of %s is not used, because %v", b.Service, err))
	}
	return build()
}

// mayUse reports whether the command records or reuses the preparation of a build for some services.
func (r *stackRequest) mayUse(p ship.Preparation, users []compose.Service, current map[string]*api.ServiceSpec) bool {
	asksForBuild := r.flags.build || r.flags.resolveImage == resolveRequired
	if (asksForBuild || r.hasBuilt) && !r.flags.prepares { // an image just built may be the base of this one
		return false
	}
	isDeployed := func(s compose.Service) bool { return current[s.Spec.Annotations.Name] != nil }
	return p.Reusable() && !slices.ContainsFunc(users, isDeployed)
}

// dataPaths returns the sources of the writable bind mounts that may be data to a build of a context. One that only some
// of the services built from the context mount is left out: the others may run their image's copy of it.
func dataPaths(services []compose.Service, builds []*stackBuild, buildContext string) (paths []string) {
	var built []compose.Service
	for _, b := range builds {
		if b.Context == buildContext {
			built = append(built, b.users...)
		}
	}
	for _, s := range services {
		for _, path := range writablePaths(s) {
			mounts := func(s compose.Service) bool { return slices.Contains(writablePaths(s), path) }
			lacks := func(s compose.Service) bool { return !mounts(s) }
			if mayBeCode := slices.ContainsFunc(built, mounts) && slices.ContainsFunc(built, lacks); !mayBeCode {
				paths = append(paths, path)
			}
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// writablePaths returns the sources of the bind mounts to which a service can write.
func writablePaths(s compose.Service) (paths []string) {
	for _, m := range stackobject.MountsOf(s.Spec.GetTask()) {
		if m.Type == api.Mount_BIND && !m.Readonly {
			paths = append(paths, m.Source)
		}
	}
	return paths
}
