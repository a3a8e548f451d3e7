package deployclient

import (
	"context"
	"errors"
	"path/filepath"
	"slices"

	"skep/api/skep"
	"skep/internal/images/imagechoice"
	"skep/internal/project/checkout"
	"skep/internal/project/compose"
	"skep/store"
)

// This file keeps the override file of a developer's computer away from the server.

// AddsIgnoredOverride reports whether a deploy of p would bring an override file that git ignores, and that the user has
// not named, to a stack that has none. It may run the steps up to Plan, so c should report nothing.
func (c *Client) AddsIgnoredOverride(ctx context.Context, p *Project) (bool, error) {
	if len(p.Discovered) < 2 {
		return false, nil
	}
	override := filepath.Join(p.Dir, filepath.Base(p.Discovered[1]))
	if len(checkout.Ignored(ctx, p.Dir, override)) == 0 {
		return false, nil
	}
	deploys, err := p.Swarm.deploys()
	if err != nil && !isUnimplemented(err) { // Docker's leader has no records
		return false, err
	}
	if had := lastHadOverride(deploys); had != nil {
		return !*had, nil
	}
	deployed, err := p.Swarm.Specs()
	if err != nil {
		return false, err
	}
	if len(deployed) == 0 {
		return true, nil
	}
	return c.lacksOverrideSettings(ctx, p)
}

// lastHadOverride returns whether the deploy that has given a stack its settings had an override file, or nil if no
// record says so.
func lastHadOverride(deploys []*skep.StackDeploy) *bool {
	for _, d := range slices.Backward(deploys) {
		keepsSettings := d.Operation != skep.StackDeploy_DEPLOY || d.Unattended != nil
		isPartOfUndo := d.UndoId != "" || d.Undoes != ""
		if keepsSettings || isPartOfUndo {
			continue
		}
		if d.Options == nil {
			return nil
		}
		return d.Options.HasOverride
	}
	return nil
}

// lacksOverrideSettings reports whether the override file would create a service or change a field that the main file alone
// leaves as it is. Only plans can tell, because the leader completes the specs.
func (c *Client) lacksOverrideSettings(ctx context.Context, p *Project) (bool, error) {
	mainOnly := p.options
	mainOnly.Name, mainOnly.Files = p.Name, p.Discovered[:1]
	without, err := c.planWhole(ctx, mainOnly)
	_, isInvalid := errors.AsType[*compose.Error](err)
	if err != nil && !isInvalid {
		return false, err
	}
	// Such a main file cannot have been deployed by itself.
	if isInvalid || len(without.Plan.Changes) == 0 {
		return false, nil
	}
	with, err := c.planWhole(ctx, p.options)
	if err != nil {
		return false, err
	}
	deployed, err := p.Swarm.Specs()
	if err != nil {
		return false, err
	}
	declared, anyway := declaredNames(without.Stack), changedSettings(without.Plan)
	for _, s := range changedSettings(with.Plan) {
		cameFromOverride := deployed[s.service] != nil && !slices.Contains(declared, s.service)
		if !cameFromOverride && !slices.Contains(anyway, s) {
			return true, nil
		}
	}
	return false, nil
}

// planWhole plans all services of a project, whichever the user has named, with the images that they have.
func (c *Client) planWhole(ctx context.Context, options LoadOptions) (*Planned, error) {
	p, err := c.Load(ctx, options)
	if err != nil {
		return nil, err
	}
	resolved, err := c.Images(ctx, &Selection{Project: *p}, ToCompare, ImageOptions{Mode: imagechoice.PullNever})
	if err != nil {
		return nil, err
	}
	plan, err := c.askForPlan(ctx, resolved.Request())
	return &Planned{Resolved: resolved, Plan: plan}, err
}

// setting is a field of a service, by the path of a skep.FieldChange.
type setting struct{ service, path string }

// changedSettings includes the fields of the services that a plan creates.
func changedSettings(plan *skep.StackPlan) (settings []setting) {
	for _, change := range plan.Changes {
		if change.Kind != store.KindService.String() {
			continue
		}
		for _, field := range change.Fields {
			settings = append(settings, setting{change.Name, field.Path})
		}
	}
	return settings
}
