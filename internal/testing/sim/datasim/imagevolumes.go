package datasim

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/data/anonymous"
	"skep/internal/data/claims"
	"skep/internal/data/imagevolume"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// This file has a project whose image volumes get their first writes at any time, and the checks that nothing omits those.

const (
	uploadsStack                   = "blog"
	siteName, poolName, syncerName = "blog_site", "blog_pool", "blog_sync"
	codePath, excludedPath         = "/code", "/thumbnails"
)

// upload is the latest write of a slot to one of its volumes.
type upload struct {
	write  int
	in     *volume
	target string
	// obscured is set if its machine has failed to report while the volume had no claim.
	obscured bool
}

// isData is the rule of the checks. It goes by the path, and not by what the product makes of that.
func (u *upload) isData() bool {
	return !slices.Contains([]string{"/tmp", "/app/node_modules", "/root/.cache", codePath}, u.target)
}

// RunWithImageVolumes is [Run] for a project with the image volumes of a build and of a job.
func RunWithImageVolumes(seed uint64, steps int) error {
	return simulate(seed, steps, func() *world { return newBlogWorld(seed) }, imageVolumeEvents(), (*world).healBlog)
}

// newBlogWorld returns a swarm with a single site, a pool of two replicas, and a job.
func newBlogWorld(seed uint64) *world {
	w := newWorld(seed, 2+int(seed%2))
	for _, m := range w.machines {
		w.Do(w, func(tx *store.Tx) error {
			swarmd, _ := tx.Nodes.Get(m.swarmdID())
			swarmd = proto.CloneOf(swarmd)
			swarmd.Description.Engine.EngineVersion = "0.14.0" // a move has no earlier swarmd search a volume
			return tx.Update(swarmd)
		})
	}
	w.Do(w, func(tx *store.Tx) error {
		return collection.ServiceMounts().Put(tx, &skep.ServiceMounts{Stack: uploadsStack, Service: siteName, CodePaths: []string{codePath}})
	})
	for _, name := range []string{siteName, poolName, syncerName} {
		svc := &api.Service{Id: name, Spec: blogSpec(name, 0, seed%3 == 0), SpecVersion: &api.Version{}}
		if model.Job(svc.Spec) {
			svc.JobStatus = &api.JobStatus{JobIteration: &api.Version{}}
		}
		w.Do(w, func(tx *store.Tx) error { return tx.Create(svc) })
	}
	return w
}

// blogSpec returns the spec of a service for a build. withNamed gives the site a named volume too.
func blogSpec(name string, build int, withNamed bool) *api.ServiceSpec {
	labels := map[string]string{model.StackLabel: uploadsStack, state.ComposeLabel: "true"}
	c := &api.ContainerSpec{Image: fmt.Sprint("build-", build)}
	spec := &api.ServiceSpec{
		Annotations: &api.Annotations{Name: name, Labels: labels},
		Task:        &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: c}},
	}
	built := func(target string) *api.Mount {
		return imagevolume.BuiltMount(spec, target, fmt.Sprintf("%012x", build))
	}
	switch name {
	case syncerName:
		spec.Mode = &api.ServiceSpec_ReplicatedJob{ReplicatedJob: &api.ReplicatedJob{MaxConcurrent: 1, TotalCompletions: 1}}
		c.Mounts = []*api.Mount{imagevolume.Mount(spec, "/state"), imagevolume.Mount(spec, "/root/.cache")}
	case poolName:
		spec.Mode = &api.ServiceSpec_Replicated{Replicated: &api.ReplicatedService{Replicas: 2}}
		labels[state.LocalDataLabel] = string(state.LocalDataHold) // several replicas fail over by default
		c.Mounts = []*api.Mount{built("/data")}
	default:
		spec.Mode = &api.ServiceSpec_Replicated{Replicated: &api.ReplicatedService{Replicas: 1}}
		labels[state.BackupExcludeLabel] = excludedPath
		c.Mounts = []*api.Mount{
			built("/data"), built("/app/node_modules"), built(codePath), built(excludedPath), imagevolume.TemporaryMount(spec, "/tmp"),
		}
		if withNamed {
			labels[state.LocalDataLabel] = string(state.LocalDataHold)
			c.Mounts = append(c.Mounts, &api.Mount{Type: api.Mount_VOLUME, Source: "blog_rows", Target: "/rows"})
		}
	}
	return spec
}

func imageVolumeEvents() []event {
	kept := []string{"work", "settle", "engine", "ask", "deliver", "wait", "crash", "availability", "lead", "move work", "drain with data"}
	all := slices.DeleteFunc(events(), func(e event) bool { return !slices.Contains(kept, e.name) })
	return append(all, []event{
		{"quiesce", 8, func(w *world, _ *machine, _ string) { w.quiesce() }},
		{"upload", 10, func(w *world, m *machine, _ string) { w.uploadSomewhere(m) }},
		{"save", 6, func(w *world, _ *machine, _ string) { w.checkUploadsSaved() }},
		{"move stack", 8, func(w *world, m *machine, _ string) {
			_ = w.mover.start(&skep.PlanVolumeMovesRequest{Stack: uploadsStack, To: m.id})
		}},
		{"build", 3, func(w *world, _ *machine, _ string) { w.rebuildBlog(pick(w, siteName, poolName)) }},
		{"run job", 4, func(w *world, _ *machine, _ string) { w.runSyncer() }},
		{"power", 2, func(w *world, m *machine, _ string) { w.power(m, w.rand.IntN(3) > 0); w.noteSilence(m) }},
		{"swarmd", 1, func(w *world, m *machine, _ string) {
			m.swarmdUp = w.rand.IntN(3) > 0
			w.updateStatuses()
			w.noteSilence(m)
		}},
	}...)
}

// editBlog changes a service as a deploy would.
func (w *world) editBlog(name string, edit func(*api.Service)) {
	w.Do(w, func(tx *store.Tx) error {
		svc, _ := tx.Services.Named(name)
		svc = model.Shallow(svc)
		edit(svc)
		return tx.Update(svc)
	})
}

// rebuildBlog deploys a build with other files. The plan has the user accept that the writes to its volumes stay behind.
func (w *world) rebuildBlog(name string) {
	w.created++
	w.editBlog(name, func(svc *api.Service) {
		hasNamed := policyOf(svc) != ""
		svc.Spec, svc.SpecVersion = blogSpec(name, w.created, hasNamed), &api.Version{Index: uint64(w.created)}
	})
	maps.DeleteFunc(w.uploads, func(at slot, _ *upload) bool { return at.service == name && imagevolume.IsBuilt(at.volume) })
}

func (w *world) runSyncer() {
	w.editBlog(syncerName, func(svc *api.Service) {
		svc.JobStatus = &api.JobStatus{JobIteration: &api.Version{Index: svc.JobStatus.JobIteration.Index + 1}}
	})
}

// uploadSomewhere has one of the tasks that run on m write to one of its volumes.
func (w *world) uploadSomewhere(m *machine) {
	s := w.Store.Read()
	tasks := slices.DeleteFunc(slices.SortedFunc(s.TasksOn(m.id), model.ByCreation), func(t *api.Task) bool {
		return m.containers[t.Id] == nil || !m.containers[t.Id].running
	})
	if len(tasks) > 0 {
		t := pick(w, tasks...)
		w.upload(t, pick(w, t.Spec.GetContainer().GetMounts()...).Target)
	}
}

// upload has the running task t write to a path.
func (w *world) upload(t *api.Task, target string) {
	s, m := w.Store.Read(), w.machineOf(t.NodeId)
	svc, _ := s.Services.Get(t.ServiceId)
	mount := anonymous.MountAt(t.Spec, target)
	isOfEarlierBuild := anonymous.MountAt(svc.Spec.Task, target).Source != mount.Source
	hasSuccessorElsewhere := slices.ContainsFunc(slices.Collect(s.TasksInSlot(t.ServiceId, t.Slot)), func(o *api.Task) bool {
		return model.ByCreation(o, t) > 0 && o.NodeId != "" && o.NodeId != t.NodeId
	})
	if isOfEarlierBuild || hasSuccessorElsewhere {
		return
	}
	v := m.volumes[anonymous.SourceInSlot(mount, t.Slot)]
	w.writes++
	v.writes[w.writes] = true
	fmt.Fprintf(&w.log, "  %s writes to %s\n", t.Id, v.name)
	w.uploads[slot{store.NameOf(svc), t.Slot, v.name}] = &upload{write: w.writes, in: v, target: target}
	w.noteSilence(m)
}

// noteSilence excuses the writes on m that the swarm has not learned of, if m does not report.
func (w *world) noteSilence(m *machine) {
	if w.reports(m) {
		return
	}
	for at, u := range w.uploads {
		if u.in.machine == m && !w.isClaimed(at.volume) {
			u.obscured = true
		}
	}
}

func (w *world) isClaimed(volume string) bool {
	return slices.ContainsFunc(claims.List(w.Store.Read()), func(c *skep.VolumeClaim) bool { return c.Volume == volume })
}

// dataUploads returns the slots whose uploads must be kept, in a fixed order.
func (w *world) dataUploads() []slot {
	slots := slices.SortedFunc(maps.Keys(w.uploads), func(a, b slot) int {
		return cmp.Or(strings.Compare(a.volume, b.volume), cmp.Compare(a.number, b.number))
	})
	return slices.DeleteFunc(slots, func(at slot) bool { return !w.uploads[at].isData() })
}

// checkUploadsAtStart checks that t has the uploads of its slot.
func (w *world) checkUploadsAtStart(t *api.Task, c *container) {
	svc, _ := w.Store.Read().Services.Get(t.ServiceId)
	for _, v := range c.volumes {
		at := slot{store.NameOf(svc), t.Slot, v.name}
		u := w.uploads[at]
		if u == nil || v.writes[u.write] {
			continue
		}
		if u.isData() && !u.obscured {
			w.Fatalf("task %s starts on %s without the upload to %s", t.Id, t.NodeId, v.name)
		}
		delete(w.uploads, at)
	}
}

// checkUploadsSaved checks the items that a run of the backups would save now. A run saves those of the stored claims, after
// it has waited for the claims that new reports add.
func (w *world) checkUploadsSaved() {
	s, err := w.mover.server.Current(context.Background())
	w.must(err)
	items, awaited := coverage.Items(w.Store.Read()), claims.UnstoredWrites(w.Store.Read(), s)
	for _, i := range coverage.Items(s) {
		if slices.ContainsFunc(awaited, i.Has) {
			items = append(items, i)
		}
	}
	for _, at := range w.dataUploads() {
		u := w.uploads[at]
		if u.target == excludedPath || u.obscured || !w.reports(u.in.machine) {
			continue
		}
		savesIt := func(i *coverage.Item) bool {
			return i.Name == at.volume && i.NodeID == u.in.machine.id && i.Exempt() == "" && i.Obstacle == ""
		}
		if !slices.ContainsFunc(items, savesIt) {
			w.Fatalf("a backup omits volume %s on %s, which has an upload", at.volume, u.in.machine.id)
		}
	}
	for _, c := range claims.List(s) {
		v := w.machineOf(c.NodeId).volumes[c.Volume]
		if imagevolume.IsDisposable(c.Volume) && v != nil && len(v.writes) == 0 && !w.hasUploadElsewhere(v) {
			w.Fatalf("volume %s on %s has a claim, although nothing was written to it", c.Volume, c.NodeId)
		}
	}
}

// hasUploadElsewhere reports whether another machine has a written volume with the name of v.
func (w *world) hasUploadElsewhere(v *volume) bool {
	return slices.ContainsFunc(w.machines, func(m *machine) bool { return m.volumes[v.name] != nil && len(m.volumes[v.name].writes) > 0 })
}

// checkUploadsMoved checks that m, whose claims have just moved, has taken the uploads of the replicas and jobs that it moves.
func (mv *mover) checkUploadsMoved(m *skep.VolumeMove) {
	w := mv.w
	for _, at := range w.dataUploads() {
		u := w.uploads[at]
		if u.in.machine.id != m.From.NodeId {
			continue
		}
		if c := mv.copies[copyKey{m.Id, at.volume}]; c != nil && c.installed != nil {
			u.in = c.installed
			continue
		}
		movesItsSlot := slices.Contains(m.Services, at.service) && at.service != poolName // the replicas of the pool move one by one
		if movesItsSlot && !u.obscured {
			w.Fatalf("move %s omits volume %s, which has an upload", m.Id, at.volume)
		}
	}
}

// healBlog ends all faults, and checks that the project runs and is saved.
func (w *world) healBlog() {
	w.log.WriteString("heal\n")
	for _, m := range w.machines {
		m.swarmdUp = true
		w.power(m, true)
		w.draw("node %s availability=active", m.id)
	}
	w.quiesce()
	w.Wait(10 * time.Minute)
	w.quiesce()
	w.checkAllRun()
	w.mover.checkEnded()
	w.checkUploadsSaved()
}
