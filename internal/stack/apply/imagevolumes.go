package apply

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/anonymous"
	"skep/internal/data/claims"
	"skep/internal/data/imagevolume"
	"skep/internal/data/mounts"
	"skep/internal/stack/lookup"
	"skep/internal/stack/specdiff"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// This file gives a project's services image volumes in place of anonymous ones. Compose keeps their data when it
// replaces a container, and a swarm would not.

// keepImageVolumes copies the image volumes of old to a project's spec that mounts nothing else in their place, and
// renews them for "up -V". It does so even if the image could not be inspected. old is nil for a new service.
func (d *Deployment) keepImageVolumes(s *store.Snapshot, old *api.Service, spec *api.ServiceSpec) {
	if !state.IsProjectContainer(spec) {
		return
	}
	for _, m := range lookup.MountsOf(old.GetSpec().GetTask()) {
		isFree := imagevolume.Is(store.NameOf(old), m) && imagevolume.Fits(spec, m.Target)
		if isFree && d.keepsImageVolume(s, old, spec, m) {
			imagevolume.Set(spec, imagevolume.Renewed(m, d.RenewalOf(spec.Annotations.Name)))
		}
	}
}

// keepsImageVolume reports whether the image volume m of old still suits spec.
func (d *Deployment) keepsImageVolume(s *store.Snapshot, old *api.Service, spec *api.ServiceSpec, m *api.Mount) bool {
	if d.Options.Rollback {
		return imagevolume.MayHaveData(store.NameOf(old), m) && !imagevolume.RunsOnlyWithout(s, old, m)
	}
	if runsInParallel(spec) {
		return false
	}
	image, target := d.FactsOf(spec.Annotations.Name).GetImage(), path.Clean(m.Target)
	if image != nil && !slices.Contains(anonymous.Paths(spec, image), target) {
		return false
	}
	if !imagevolume.IsBuilt(m.Source) || anonymous.SameImage(old.Spec.Task, spec.Task) {
		return true
	}
	return image.GetFingerprints()[target] == imagevolume.Fingerprint(m.Source)
}

// RenewalOf returns the renewal of a service's image volumes, or "" if they stay.
func (r *Request) RenewalOf(service string) string {
	if r.Options.Rollback {
		return ""
	}
	return r.byName[service].GetRenewal()
}

// checkRenewal rejects a renewal that would make a name which is not that of an image volume.
func checkRenewal(renewal string) error {
	if renewal == "" {
		return nil
	}
	if at, err := time.Parse(imagevolume.RenewalLayout, renewal); err != nil || at.Format(imagevolume.RenewalLayout) != renewal {
		return model.Errorf(model.Invalid, "the renewal %.40q of its volumes is invalid: use a time such as 20261231235959", renewal)
	}
	return nil
}

// unservedPaths returns the paths that are to get an image volume now. That must not replace a task that would otherwise stay.
func (d *Deployment) unservedPaths(s *store.Snapshot, old *api.Service, spec *api.ServiceSpec) []string {
	if d.Options.Rollback || !state.IsProject(spec) {
		return nil
	}
	paths := anonymous.Paths(spec, d.FactsOf(spec.Annotations.Name).GetImage())
	mayHaveData := slices.ContainsFunc(paths, func(p string) bool { return !claims.Temporary(p) })
	if mayHaveData && d.restartsAsPlanned(s, old, spec.Annotations.Name) { // the restart would empty its anonymous volumes
		return paths
	}
	if len(paths) == 0 || !d.changesTasks(s, old, spec) && !d.awaitsRun(s, old, spec) {
		return nil
	}
	return paths
}

// awaitsRun reports whether spec is that of a job which is about to run anyway, so that a change causes no further run.
func (d *Deployment) awaitsRun(s *store.Snapshot, old *api.Service, spec *api.ServiceSpec) bool {
	if !model.Job(spec) || slices.ContainsFunc(slices.Collect(s.TasksOf(old.GetId())), lookup.Live) {
		return false
	}
	return state.Scheduled(spec) || slices.Contains(d.Options.Reruns, spec.Annotations.Name)
}

// addImageVolumes gives the remaining paths their volumes, other than the temporary ones, and returns the notes about them.
func (d *Deployment) addImageVolumes(s *store.Snapshot, old *api.Service, spec *api.ServiceSpec) (notes []string) {
	image := d.FactsOf(spec.Annotations.Name).GetImage()
	for _, target := range slices.DeleteFunc(d.unservedPaths(s, old, spec), claims.Temporary) {
		data := imagevolume.Mount(spec, target)
		if lastMounted(s, old, spec, data) != nil { // as if the service had stayed, whatever its image has there now
			d.addImageVolume(s, old, spec, data)
			continue
		}
		if fingerprint := image.GetFingerprints()[target]; fingerprint != "" {
			if !model.Job(spec) { // each run of a job starts with the files of the build
				d.addImageVolume(s, old, spec, d.builtMount(s, old, spec, target, fingerprint))
			}
			continue
		}
		if obstacle := imageVolumeObstacle(spec, image, target); obstacle == "" {
			d.addImageVolume(s, old, spec, data)
			notes = append(notes, newVolumeNotes(spec, image, target)...)
		} else if !anonymous.SameImage(old.GetSpec().GetTask(), spec.Task) {
			notes = append(notes, fmt.Sprintf("its anonymous volume at %.200s is new in every task, because %s; "+
				"name a volume for it to keep its data", target, obstacle))
		}
	}
	return notes
}

// addTemporaryVolumes gives paths such as /tmp their volumes. It must follow the choice of the update order: two tasks
// that overlap cannot share their sockets and pid files, and those are not worth a gap in the service.
func (d *Deployment) addTemporaryVolumes(s *store.Snapshot, old *api.Service, spec *api.ServiceSpec) {
	if anonymous.Overlaps(spec) || model.Job(spec) || d.FactsOf(spec.Annotations.Name).GetImage() == nil {
		return
	}
	for _, target := range d.unservedPaths(s, old, spec) {
		if claims.Temporary(target) {
			d.addImageVolume(s, old, spec, imagevolume.TemporaryMount(spec, target))
		}
	}
}

// preventOverlap makes spec stop-first if it has an image volume that its files, which are in declared, do not name. That
// may be a database, which two tasks would corrupt. It returns the note about that.
func preventOverlap(declared, spec *api.ServiceSpec) []string {
	if !anonymous.Overlaps(spec) {
		return nil
	}
	for _, m := range lookup.MountsOf(spec.Task) {
		isUnnamed := imagevolume.Fits(declared, m.Target) && !imagevolume.IsCarried(m)
		if isUnnamed && imagevolume.HasData(spec.Annotations.Name, m) {
			state.SetStopFirst(spec)
			return []string{fmt.Sprintf("an update stops the old version first despite start-first, because its anonymous volume at %.200s "+
				"may hold a database; to let two versions overlap, mount a tmpfs there, or name the volume: %s",
				m.Target, anonymous.HowToMount(declared, m.Target))}
		}
	}
	return nil
}

// builtMount returns the mount for a path that the build fills. At a path that is marked as code, its volume gets the label
// that lets a node delete it once it is obsolete.
func (d *Deployment) builtMount(s *store.Snapshot, old *api.Service, spec *api.ServiceSpec, target, fingerprint string) *api.Mount {
	m := imagevolume.BuiltMount(spec, target, fingerprint)
	if claims.IsCode(s, spec.Annotations.Name, m) || d.acceptsAsCode(s, old, spec, m) {
		m.VolumeOptions.Labels[imagevolume.CodeLabel] = "true"
	}
	return m
}

// acceptedCodePaths returns the paths that the deployment marks as code.
func (d *Deployment) acceptedCodePaths(s *store.Snapshot, old *api.Service, spec *api.ServiceSpec) (targets []string) {
	for _, m := range lookup.MountsOf(spec.Task) {
		if d.acceptsAsCode(s, old, spec, m) {
			targets = append(targets, path.Clean(m.Target))
		}
	}
	return targets
}

// acceptsAsCode reports whether the user accepts that m replaces the volume of an earlier build. Other losses have the same
// name, such as those of "up -V" and of an anonymous volume, but accepting them gives up only the present files.
func (d *Deployment) acceptsAsCode(s *store.Snapshot, old *api.Service, spec *api.ServiceSpec, m *api.Mount) bool {
	if !imagevolume.IsBuilt(m.Source) || !slices.Contains(d.Options.AcceptedLosses, spec.Annotations.Name+":"+path.Clean(m.Target)) {
		return false
	}
	earlier := []string{anonymous.MountAt(old.GetSpec().GetTask(), m.Target).GetSource()}
	if old == nil {
		earlier = mounts.SourcesBeforeRemoval(s, spec)
	}
	return slices.ContainsFunc(earlier, func(source string) bool {
		isOfOtherBuild := imagevolume.IsBuilt(source) && imagevolume.Fingerprint(source) != imagevolume.Fingerprint(m.Source)
		return isOfOtherBuild && imagevolume.Replaces(m, source)
	})
}

// newVolumeNotes names a volume for which the files do not ask. That of a job mostly stays empty, and then has no effect.
func newVolumeNotes(spec *api.ServiceSpec, image *skep.ImageVolumes, target string) []string {
	if !slices.Contains(image.Paths, target) || model.Job(spec) {
		return nil
	}
	return []string{fmt.Sprintf("its image keeps data in %.200s, so each replica gets a volume there; to do without, mount a tmpfs", target)}
}

func (d *Deployment) addImageVolume(s *store.Snapshot, old *api.Service, spec *api.ServiceSpec, m *api.Mount) {
	m = cmp.Or(lastMounted(s, old, spec, m), m)
	imagevolume.Set(spec, imagevolume.Renewed(m, d.RenewalOf(spec.Annotations.Name)))
}

// lastMounted returns the image volume m as a new service had it before "stack rm", or nil.
func lastMounted(s *store.Snapshot, old *api.Service, spec *api.ServiceSpec, m *api.Mount) *api.Mount {
	if old != nil {
		return nil
	}
	return imagevolume.AmongSources(m, mounts.SourcesBeforeRemoval(s, spec))
}

// imageVolumeObstacle says why a path gets no image volume for data, or "". image may be nil.
func imageVolumeObstacle(spec *api.ServiceSpec, image *skep.ImageVolumes, target string) string {
	switch {
	case image == nil:
		return "its image could not be inspected"
	case slices.Contains(image.Unexamined, target): // the volume could hide the code of the next build
		return "the files that its build has there could not be read"
	case anonymous.PrefersImageFiles(spec) && slices.Contains(image.WithFiles, target):
		return "its image has files there, which may be code"
	case runsInParallel(spec):
		return "the tasks of the job run in parallel, and would share it"
	}
	return ""
}

func runsInParallel(spec *api.ServiceSpec) bool {
	return claims.IsParallelJob(&api.Service{Spec: spec})
}

// replacedVolumeNotes names the image volumes of old, which may be nil, that give way to later ones.
func (d *Deployment) replacedVolumeNotes(old *api.Service, spec *api.ServiceSpec) (notes []string) {
	for _, before := range lookup.MountsOf(old.GetSpec().GetTask()) {
		m := anonymous.MountAt(spec.Task, before.Target)
		if !imagevolume.Is(spec.Annotations.Name, m) || !imagevolume.Replaces(m, before.Source) {
			continue
		}
		change := fmt.Sprintf("it gets a new volume at %.200s", m.Target)
		if d.Options.Rollback {
			change = fmt.Sprintf("it returns to its earlier volume at %.200s", m.Target)
		} else if imagevolume.Fingerprint(m.Source) != imagevolume.Fingerprint(before.Source) {
			change += ", because its build has changed the files there"
		}
		notes = append(notes, fmt.Sprintf("%s; %s stays as a replaced copy", change, anonymous.SourceInSlot(before, 1)))
	}
	return notes
}

// changesTasks reports whether spec has other tasks than old, or leaves none of them running. old is nil for a new service.
func (d *Deployment) changesTasks(s *store.Snapshot, old *api.Service, spec *api.ServiceSpec) bool {
	if old == nil {
		return true
	}
	merged := &api.Service{Id: old.Id, Spec: proto.CloneOf(spec)}
	fields := d.merge(s, old.Spec, merged.Spec)
	fields = slices.DeleteFunc(fields, func(f *skep.FieldChange) bool { return f.Path == credentialsPath })
	if len(fields) == 0 {
		return false
	}
	if slices.ContainsFunc(fields, func(f *skep.FieldChange) bool { return specdiff.SectionOf(f.Path) == specdiff.SectionTask }) {
		return true
	}
	stays := func(t *api.Task) bool {
		n, _ := s.Nodes.Get(t.NodeId)
		return lookup.Live(t) && !model.Outdated(merged, t, n)
	}
	return !model.Job(spec) && !slices.ContainsFunc(slices.Collect(s.TasksOf(old.Id)), stays)
}
