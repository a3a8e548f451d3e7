package deployserver

import (
	"context"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/data/copiedfiles"
	"skep/internal/service/depends"
	"skep/internal/stack/apply"
	"skep/internal/stack/deploy"
	"skep/internal/stack/history"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/revision"
)

// This file plans and stores an unattended update. update.go runs it.

// The limits of its deploys are the defaults of swarmctl.
const (
	updateTimeout = 10 * time.Minute
	updateStable  = time.Second
)

// StartUpdate stores an update that gives some services of a stack new images, by their names. It can be repeated with the
// same ID. After an error, nothing has changed.
func (l *Leader) StartUpdate(ctx context.Context, stack, id string, images map[string]string) error {
	if lookup.UpdateOf(l.planner.Store.Read(), stack).GetId() == id {
		return nil
	}
	if err := history.CheckRecord(&skep.StackRecord{Id: returnID(id)}); err != nil {
		return err
	}
	if err := checkIdle(l.planner.Store.Read(), stack); err != nil {
		return err
	}
	ctx = asUpdate(ctx)
	u, before, err := l.planUpdate(ctx, stack, id, images)
	if err != nil {
		return err
	}
	return l.deployLock.do(ctx, func() error {
		s := l.planner.Store.Read()
		if err := checkIdle(s, stack); err != nil {
			return err
		}
		if revision.Newest(revision.List(s, stack)).GetNumber() != u.FormerRevision {
			return model.Errorf(model.Conflict, "stack %.80q has just been deployed", stack)
		}
		files := updateFilesKey(u)
		if err := writeFiles(ctx, l.planner.Store, files, before); err != nil {
			return err
		}
		u.Pieces = files.Pieces
		return (&update{Leader: l, record: u}).enter(ctx, skep.UnattendedUpdate_PREPARING)
	})
}

func checkIdle(s *store.Snapshot, stack string) error {
	if other := lookup.BusyWith(s, stack); other != "" {
		return model.Errorf(model.Conflict, "stack %.80q is busy with %s", stack, other)
	}
	return nil
}

// planUpdate returns the record of an update, and the stack as it is. It asks the nodes, so it must be called without
// deployLock.
func (l *Leader) planUpdate(ctx context.Context, stack, id string, images map[string]string) (*skep.UnattendedUpdate, *apply.Request, error) {
	s := l.planner.Store.Read()
	u := &skep.UnattendedUpdate{
		Id: id, Stack: stack, Images: images, FormerImages: map[string]string{}, StartedAt: timestamppb.New(l.planner.Now()),
		FormerRevision: revision.Newest(revision.List(s, stack)).GetNumber(), NeedsBackup: coverage.HasData(s, stack),
	}
	before, err := deployedStack(s, stack, u.FormerRevision)
	if err != nil {
		return nil, nil, err
	}
	for name := range images {
		v, _ := s.Services.Named(name)
		if !before.Declares(store.KindService, name) || v.Spec.GetTask().GetContainer() == nil {
			return nil, nil, model.Errorf(model.NotFound, "stack %.80q has no service %.80q with an image", stack, name)
		}
		u.FormerImages[name] = imageOf(v.Spec.Task)
	}
	if u.Platforms, err = l.newPlatforms(ctx, s, u); err != nil {
		return nil, nil, err
	}
	if err := l.inspectImages(ctx, before, u); err != nil {
		return nil, nil, err
	}
	updated, err := withImages(before, u)
	if err != nil {
		return nil, nil, err
	}
	p, err := l.planner.PredictValid(ctx, updated)
	if err != nil {
		return nil, nil, err
	}
	u.Pulls = plannedPulls(updated.With(&skep.StackOptions{Record: &skep.StackRecord{Id: id}}), p)

	files := deploy.Files{Options: updated.Options, Services: updated.Services}
	u.Draft = deploy.NewRecord(id, files, updateOptions(), p.Plan, l.planner.Now())
	u.Draft.Caller = &skep.CallerMetadata{Name: state.UpdateAuthor, Rights: &skep.Rights{Role: skep.Rights_ADMIN}}
	l.baselineOf(ctx, updated).addTo(u.Draft, s, files)
	if err := checkSitesWork(s, u.Draft); err != nil {
		return nil, nil, err
	}
	u.Draft.Sites = slices.DeleteFunc(u.Draft.Sites, func(st *skep.AwaitedSite) bool { // a stopped site proves nothing
		v, _ := s.Services.Named(st.Service)
		return state.StackStopped(v.GetSpec())
	})
	u.Draft.Unattended = &skep.UnattendedDeploy{Updated: slices.Sorted(maps.Keys(images)), Sites: u.Draft.Sites}
	continueOrigin(s, u.Draft)
	if u.NeedsBackup {
		assignRoles(u, membersOf(s, u.Draft, before))
	}
	return u, before, nil
}

// checkSitesWork refuses an update if a site worked at the last deploy and does not work now, because the update would not
// check that site. For example, the site is still starting after a reboot, and the health report does not show that yet.
func checkSitesWork(s *store.Snapshot, draft *skep.StackDeploy) error {
	deploys := lookup.FileDeploysOf(s, draft.Stack)
	if len(deploys) == 0 {
		return nil
	}
	for _, checked := range deploys[len(deploys)-1].CheckedSites {
		isSame := func(st *skep.AwaitedSite) bool { return st.Service == checked.Service && st.Host == checked.Host }
		hasWorked := checked.Result == skep.CheckedSite_PASSES && checked.Baseline != nil
		stillExists := slices.ContainsFunc(sitesOf(s, draft.Stack), isSame) && lookup.KeepsRunning(s, checked.Service)
		if hasWorked && stillExists && !slices.ContainsFunc(draft.Sites, isSame) {
			return model.Errorf(model.Precondition, "the site of service %s does not work: see 'swarmctl service explain %[1]s'", checked.Service)
		}
	}
	return nil
}

func updateOptions() *skep.DeployOptions {
	return &skep.DeployOptions{
		Atomic: true, Timeout: durationpb.New(updateTimeout), ExemptStopDelays: true,
		Stable: durationpb.New(updateStable), MonitorNewServices: true,
	}
}

// continueOrigin copies the facts about the user's Compose files and variables from the user's last deploy to d. The user's
// next deploy reads these facts from the latest record, which will be d.
func continueOrigin(s *store.Snapshot, d *skep.StackDeploy) {
	origin := copiedfiles.Origin(lookup.FileDeploysOf(s, d.Stack))
	d.Options.Files = origin.GetOptions().GetFiles()
	d.Options.NoteHashes = origin.GetOptions().GetNoteHashes()
	d.Options.BuildVariables = origin.GetOptions().GetBuildVariables()
	d.UnsetVariables = origin.GetUnsetVariables()
}

// deployedStack returns the request that writes every service of a stack as it is, in the order that a revision has recorded.
func deployedStack(s *store.Snapshot, stack string, number uint64) (*apply.Request, error) {
	content, err := history.ReadRevisions(s, stack).Content(number)
	if err != nil {
		return nil, err
	}
	order := depends.Of(s, stack)
	r := apply.NewRequest(&skep.StackOptions{Name: stack, Handover: true, PreserveScale: true, Unattended: true})
	for _, v := range lookup.ServicesOf(s, stack) {
		name := store.NameOf(v)
		service := &skep.StackService{
			Spec: v.Spec, DependsOn: order[name], Stage: uint32(len(order.Needed(name))), HostSettingsComplete: true,
			AwaitedToComplete: order.AwaitsCompletionOf(name),
		}
		for _, recorded := range content.Services {
			if recorded.Spec.Annotations.Name == name {
				service.Mounts = recorded.Mounts
			}
		}
		if err := r.Add(&skep.StackPart{Part: &skep.StackPart_Service{Service: service}}); err != nil {
			return nil, err
		}
	}
	return r, nil
}

// inspectImages gives the updated services of a stack the facts about their new images, which may have further volumes.
func (l *Leader) inspectImages(ctx context.Context, before *apply.Request, u *skep.UnattendedUpdate) error {
	if l.cfg.Inspect == nil {
		return nil
	}
	updated, err := withImages(before, u)
	if err != nil {
		return err
	}
	l.cfg.Inspect(ctx, slices.DeleteFunc(slices.Clone(updated.Services), func(service *skep.StackService) bool {
		return u.Images[service.Spec.Annotations.Name] == ""
	}))
	for i, service := range updated.Services {
		before.Services[i].MountFacts = service.MountFacts
	}
	return nil
}

// withImages returns a copy of a stack that has the images of an update.
func withImages(r *apply.Request, u *skep.UnattendedUpdate) (*apply.Request, error) {
	var parts []*skep.StackPart
	for _, part := range r.Parts {
		part = proto.CloneOf(part)
		spec := part.GetService().GetSpec()
		if u.Images[spec.GetAnnotations().GetName()] != "" {
			setNewImage(spec, u)
		}
		parts = append(parts, part)
	}
	return apply.RequestOf(r.Options, parts)
}

// setNewImage gives the spec of an updated service its new image and the image's platforms.
func setNewImage(spec *api.ServiceSpec, u *skep.UnattendedUpdate) {
	spec.Task.GetContainer().Image = u.Images[spec.Annotations.Name]
	if len(u.Platforms) == 0 {
		return
	}
	if spec.Task.Placement == nil {
		spec.Task.Placement = &api.Placement{}
	}
	spec.Task.Placement.Platforms = u.Platforms
}
