package cli

import (
	"context"
	"crypto/rand"
	"fmt"
	"strings"

	"skep/api/skep"
	"skep/internal/images/shipped/shippedclient"
	"skep/internal/stack/deploy/deployclient"
	"skep/internal/sys/escape"
)

// prepare is up --prepare. It builds and uploads the images, and has the nodes pull the others.
func (d *deployer) prepare(ctx context.Context, flags upFlags, waiting waitFlags, services []string) error {
	project, err := d.loadProject(ctx, flags, services)
	if err != nil {
		return err
	}
	selection, err := d.selectServices(ctx, project, flags.scope)
	if err != nil {
		return err
	}
	resolved, err := d.steps.Images(ctx, selection, deployclient.ToPrepare, flags.images)
	if err != nil {
		return d.explainLosses(err)
	}
	planned, err := d.steps.Plan(ctx, resolved)
	if err != nil {
		return err
	}
	if err := d.reviewBesideCompose(planned); err != nil {
		return err
	}
	return d.finishPreparation(ctx, planned, waiting)
}

// finishPreparation has the nodes pull the images of a plan. It fails if a deploy would be refused for another reason than
// that Compose still runs.
func (d *deployer) finishPreparation(ctx context.Context, planned *deployclient.Planned, waiting waitFlags) error {
	plan := planned.Plan
	faults := faultsOf(planned)
	d.printPlanNotes(planned)
	if faults != nil {
		return fmt.Errorf("%w\nNo service was changed. Correct that, and run 'swarmctl up --prepare' again", faults)
	}
	if err := d.pullImages(ctx, planned.Request(), waiting); err != nil {
		return err
	}
	if len(plan.Losses) > 0 { // some remedies begin with stopping Compose, so the images have to be ready first
		d.note("the images are prepared, but a deploy would be refused")
		return d.refuseLosses(plan)
	}
	if d.format == "json" {
		return d.printPlanJSON(plan)
	}
	fmt.Fprintf(d.Out, "Prepared the images of %s. No service was changed.\n", planned.Name)
	if planned.HasBuilds() {
		fmt.Fprintf(d.Out, "The swarm keeps the built images for %.0f hours.\n", shippedclient.PreparedFor.Hours())
	}
	if plan.ComposeMustStop != "" {
		fmt.Fprintln(d.Out, escape.Line(plan.ComposeMustStop)+".")
	}
	return nil
}

// pullImages waits until the nodes have the images that a deploy would start.
func (a *app) pullImages(ctx context.Context, r *deployclient.Request, flags waitFlags) error {
	steps, id := a.stackClient(), rand.Text()
	var response *skep.PullImagesResponse
	err := poller{a.conn, a.Err}.await(ctx, operation{
		name: r.Name(), what: "the nodes to pull the images", see: "swarmctl up --prepare", flags: flags,
		poll: func(ctx context.Context) (_ step, err error) {
			response, err = steps.PullImages(ctx, r, id)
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
