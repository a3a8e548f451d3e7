package stackcmd

import (
	"context"
	"crypto/rand"
	"fmt"
	"strings"

	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/images/shipped/shippedclient"
	"skep/internal/stack/deploy/deployclient"
	"skep/internal/sys/escape"
)

// prepare is up --prepare. It builds and uploads the images, and has the nodes pull the others.
func (d *deployer) prepare(ctx context.Context, flags upFlags, waiting command.WaitFlags, services []string) error {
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
		return explainLosses(d.App, err)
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
func (d *deployer) finishPreparation(ctx context.Context, planned *deployclient.Planned, waiting command.WaitFlags) error {
	plan := planned.Plan
	faults := faultsOf(planned)
	d.printPlanNotes(planned)
	if faults != nil {
		return fmt.Errorf("%w\nNo service was changed. Correct that, and run 'swarmctl up --prepare' again", faults)
	}
	if err := pullImages(ctx, d.App, planned.Request(), waiting); err != nil {
		return err
	}
	if len(plan.Losses) > 0 { // some remedies begin with stopping Compose, so the images have to be ready first
		d.Note("the images are prepared, but a deploy would be refused")
		return refuseLosses(d.App, plan)
	}
	if d.Format == "json" {
		return printPlanJSON(d.App.Console, plan)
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
func pullImages(ctx context.Context, a *command.App, r *deployclient.Request, flags command.WaitFlags) error {
	steps, id := stackClient(a), rand.Text()
	var response *skep.PullImagesResponse
	err := command.Poller{Conn: a.Conn, Progress: a.Err}.Await(ctx, command.Operation{
		Name: r.Name(), What: "the nodes to pull the images", See: "swarmctl up --prepare", Flags: flags,
		Poll: func(ctx context.Context) (_ output.Step, err error) {
			response, err = steps.PullImages(ctx, r, id)
			return pullStep(response.GetPending()), err
		},
	})
	if err != nil {
		return err
	}
	for _, pull := range response.Failed {
		a.Warn(fmt.Sprintf("service %s: node %s cannot get its image, so a task could not start there: %s", pull.Service, pull.NodeName, pull.Error))
	}
	return nil
}

func pullStep(pending []*skep.ImagePull) output.Step {
	if len(pending) == 0 {
		return output.Step{Text: "the nodes have the images", Reached: true}
	}
	var pulls []string
	for _, pull := range pending {
		text := pull.Service + " on " + pull.NodeName
		if pull.Error != "" {
			text += " (" + pull.Error + ")"
		}
		pulls = append(pulls, text)
	}
	return output.Step{Text: "pulling the image of " + strings.Join(pulls, ", ")}
}
