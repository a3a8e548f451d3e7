package deployclient

import (
	"context"
	"slices"
	"sync"
	"time"

	"skep/api/skep"
	"skep/internal/stack/specdiff"
)

// Planned is the result of [Client.Plan].
type Planned struct {
	// Resolved has the images for which the plan was made.
	*Resolved
	// Plan may have problems and losses, for which the leader would refuse the deploy.
	Plan *skep.StackPlan
}

// Plan asks the leader what a deploy would change. A plan with problems is no error; see [Request.Refusal].
func (c *Client) Plan(ctx context.Context, r *Resolved) (*Planned, error) {
	plan, err := c.planAndExplainDelay(ctx, r)
	if err != nil {
		return nil, err
	}
	if pinned := r.withImagesForNewTasks(plan); pinned != nil {
		r = pinned
		plan, err = c.askForPlan(ctx, r.Request())
		if err != nil {
			return nil, err
		}
	}
	isShown := len(plan.Problems) == 0 || plan.ComposeMustStop != ""
	losses := slices.Concat(r.variables.losses, c.privateFileLosses(r.Selection))
	if isShown && len(losses) > 0 {
		plan.Losses = append(plan.Losses, losses...)
		plan.Changed = new(true)
	}
	return &Planned{Resolved: r, Plan: plan}, nil
}

// PlanRequest plans a request whose images must stay as they are. A plan with problems is an error.
func (c *Client) PlanRequest(ctx context.Context, r *Request) (*skep.StackPlan, error) {
	plan, err := c.askForPlan(ctx, r)
	if err != nil {
		return nil, err
	}
	if err := r.Refusal(plan); err != nil {
		return nil, err
	}
	return plan, nil
}

func (c *Client) askForPlan(ctx context.Context, r *Request) (*skep.StackPlan, error) {
	plan, err := Send(ctx, skep.NewStacksClient(c.Conn), skep.StacksClient.Plan, r, r.Options())
	return plan, adviseDocker(err)
}

// silenceNotice is how long a plan may take before the client looks for a machine that holds it up.
const silenceNotice = 2 * time.Second

// planAndExplainDelay asks for a plan, and says which machines that is waiting for.
func (c *Client) planAndExplainDelay(ctx context.Context, r *Resolved) (*skep.StackPlan, error) {
	if !r.mayAwaitUnnamedMachine() {
		return c.askForPlan(ctx, r.Request())
	}
	watch, stop := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		select {
		case <-time.After(silenceNotice):
			listed, _ := skep.NewLocalVolumesClient(c.Conn).ListLocalVolumes(watch, &skep.ListLocalVolumesRequest{})
			c.explainSilence(r.Swarm, listed)
		case <-watch.Done():
		}
	})
	defer watcher.Wait()
	defer stop()
	return c.askForPlan(ctx, r.Request())
}

// mayAwaitUnnamedMachine reports whether a plan may wait for a machine that the client could name, and has not named yet.
func (p *Project) mayAwaitUnnamedMachine() bool {
	nodes, _ := p.Swarm.Nodes() // the plan reports a failed connection
	if !p.IsCompose() || len(nodes) < 2 {
		return false
	}
	return !p.Swarm.toldOfSilence && !p.Swarm.IsRestricted()
}

// withImagesForNewTasks changes the images that are to change only if the plan starts tasks anyway. It returns nil if
// there is none.
func (r *Resolved) withImagesForNewTasks(plan *skep.StackPlan) *Resolved {
	images := map[int]string{}
	for i, c := range r.choices {
		switch {
		case c.Running != "" && changesTasks(plan, c.Service):
			images[i] = c.Running
		case c.NextRun != "" && runsAgain(plan, c.Service):
			images[i] = c.NextRun
		}
	}
	if len(images) == 0 {
		return nil
	}
	pinned := *r
	pinned.Selection = r.withServices(cloneServices(r.Services))
	pinned.choices = slices.Clone(r.choices)
	for i, image := range images {
		c := &pinned.choices[i]
		c.Image = image
		specOf(pinned.Services, c.Service).Task.GetContainer().Image = image
	}
	return &pinned
}

// runsAgain reports whether the plan runs a one-shot service.
func runsAgain(plan *skep.StackPlan, service string) bool {
	return changesTasks(plan, service) || slices.ContainsFunc(plan.Changes, func(c *skep.StackChange) bool {
		startsTasks := c.Rerun || c.Started > 0 || len(c.Replaced) > 0
		return c.Kind == "service" && c.Name == service && startsTasks
	})
}

// changesTasks reports whether the plan changes the task spec of a service.
func changesTasks(plan *skep.StackPlan, service string) bool {
	isOfTask := func(f *skep.FieldChange) bool { return specdiff.SectionOf(f.Path) == specdiff.SectionTask }
	for _, c := range plan.Changes {
		if c.Kind == "service" && c.Name == service {
			return slices.ContainsFunc(c.Fields, isOfTask)
		}
	}
	return false
}
