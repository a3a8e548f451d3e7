package backupserver

import (
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/manager/orchestrator"
	"skep/model"
	"skep/store"
	"skep/store/collection"
	"skep/store/revision"
)

// This file records what a later restore cannot find out: the history of a stack is short, and a retry changes its outcomes.

// moment is the swarm at a time.
type moment struct {
	at    time.Time
	swarm *store.Snapshot
}

func (r *runner) moment() moment { return moment{at: r.Now(), swarm: r.Store.Read()} }

// contextOf describes the services of some data that was saved between two moments. It is nil without services.
func contextOf(services []string, began, ended moment) *skep.BackupContext {
	if len(services) == 0 {
		return nil
	}
	c := &skep.BackupContext{SavedAt: timestamppb.New(began.at)}
	stacks := map[string]bool{}
	for _, name := range services {
		if began.crashes(name) || ended.crashes(name) {
			c.Crashing = append(c.Crashing, name)
		}
		svc, _ := ended.swarm.Services.Named(name)
		stacks[claims.StackOf(svc)] = true
	}
	for _, name := range slices.Sorted(maps.Keys(stacks)) {
		before, after := began.stack(name), ended.stack(name)
		if after == nil {
			continue
		}
		deployedMeanwhile := before.GetRevision() != after.Revision
		after.Differs = after.Differs || before.GetDiffers() || deployedMeanwhile
		after.AfterFailedRollback = after.AfterFailedRollback || before.GetAfterFailedRollback()
		c.Stacks = append(c.Stacks, after)
	}
	mayHaveOtherData := slices.ContainsFunc(c.Stacks, func(s *skep.BackedUpStack) bool { return s.Differs || s.AfterFailedRollback })
	if !mayHaveOtherData {
		c.Images = ended.images(services)
	}
	return c
}

// noteCrash names the last snapshot from before, if a backup was made while a service crashed. The data may be the cause.
func (r *runner) noteCrash(b *skep.DataBackup) {
	if len(b.Context.GetCrashing()) == 0 {
		return
	}
	b.Context.BeforeCrash = latest(r.before, b.Id, func(s *skep.BackupSnapshot) bool {
		return !s.Foreign && !r.hasMark(s) && len(s.Context.GetCrashing()) == 0
	}).GetId()
}

// images returns the images that have written the data of some services, sorted.
func (m moment) images(services []string) (images []string) {
	for _, name := range services {
		svc, _ := m.swarm.Services.Named(name)
		image := imageOf(svc.GetSpec())
		if later := claims.LaterImageFor(m.swarm, svc.GetSpec()); later != nil {
			image = later.Image
		}
		if image != "" {
			images = append(images, image)
		}
	}
	slices.Sort(images)
	return slices.Compact(images)
}

// crashes reports whether a service is in a crash loop, or has failed and is no longer restarted.
func (m moment) crashes(service string) bool {
	svc, exists := m.swarm.Services.Named(service)
	if !exists || model.Job(svc.GetSpec()) {
		return false
	}
	status := orchestrator.ConvergenceAt(m.at, svc, m.swarm.TasksOf(svc.Id), &m.swarm.Nodes)
	return status.State == skep.ServiceConvergence_FAILED && status.Restarts+status.GivenUp > 0
}

// stack describes a stack, or returns nil if it has no history.
func (m moment) stack(name string) *skep.BackedUpStack {
	revisions := revision.List(m.swarm, name)
	newest := revision.Newest(revisions)
	if newest == nil {
		return nil
	}
	return &skep.BackedUpStack{
		Name: name, Revision: newest.Number, DeployedAt: newest.Time,
		Differs:             m.deploys(name) || m.hasOtherImages(name, newest),
		AfterFailedRollback: followsFailedRollback(revisions),
	}
}

// deploys reports whether a deploy or an undo of a stack has yet to end. A stop, a start or a restart changes no spec.
func (m moment) deploys(stack string) bool {
	return slices.ContainsFunc(collection.Deploys().All(m.swarm), func(d *skep.StackDeploy) bool {
		return d.Stack == stack && d.Operation == skep.StackDeploy_DEPLOY && d.Phase != skep.StackDeploy_ENDED
	})
}

// hasOtherImages reports whether a service of a revision has got another image without a deploy.
func (m moment) hasOtherImages(stack string, r *skep.StackRevision) bool {
	content, _ := revision.Content(m.swarm, stack, r) // nil if it was not kept
	return slices.ContainsFunc(content.GetServices(), func(recorded *skep.StackService) bool {
		svc, exists := m.swarm.Services.Named(recorded.Spec.Annotations.Name)
		return exists && imageOf(svc.GetSpec()) != imageOf(recorded.Spec)
	})
}

func imageOf(spec *api.ServiceSpec) string { return spec.GetTask().GetContainer().GetImage() }

// followsFailedRollback reports whether an undo or a rollback has failed since the last revision that succeeded.
func followsFailedRollback(revisions []*skep.StackRevision) bool {
	for _, r := range slices.Backward(revisions) {
		if r.Outcome == skep.StackRevision_SUCCEEDED {
			return false
		}
		if r.Rollback && r.Outcome == skep.StackRevision_FAILED {
			return true
		}
	}
	return false
}
