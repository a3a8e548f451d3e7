package deploysim

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/model"
	"skep/store"
)

// This file checks that an undo gives data an older third-party image only if its deploy has saved that data. It uses
// the project of data.go. In the other scenarios, no task writes anything.

// disks is what the tasks have written, and the backups have saved.
type disks struct {
	rand *rand.Rand
	// delays holds, by image, how long a task runs before it writes. An image without one never writes.
	delays map[string]time.Duration
	// wrote holds the IDs of the tasks that have written.
	wrote map[string]bool
	// converter holds the newest image that has written to its data since it was last saved and reverted, by service.
	converter map[string]string
	// saved holds the IDs of the deploys whose backup has succeeded.
	saved map[string]bool
	// suspected is set once the leader was told of a write, or got no answer.
	suspected bool
}

// RunUnsaved simulates a series of deploys whose images write to their data. The deploys may have a backup, overlap or be
// cancelled. Backups fail, nodes stay silent, and the leader dies at random.
func RunUnsaved(seed uint64) error {
	r := rand.New(rand.NewPCG(seed, 0))
	s := newDataScenario(Sharing{BackupWrites: r.IntN(3) == 0, WorkerWrites: r.IntN(2) == 0, SiteReadsBackend: r.IntN(2) == 0})
	s.rand = r
	s.disks = &disks{
		rand: rand.New(rand.NewPCG(seed, 2)), delays: map[string]time.Duration{},
		wrote: map[string]bool{}, converter: map[string]string{}, saved: map[string]bool{},
	}
	return s.try(func() {
		s.deployFirstRelease()
		deaths := rand.New(rand.NewPCG(seed, 1))
		s.dies = func() bool { return deaths.IntN(10) == 0 }
		overlapped := false
		for release := 2; release <= 4; release++ {
			next := s.moveTags(s.present(s.Store.Read()), s.randomDataEdit(), release)
			s.chooseWrites(next)
			id := s.submit(request{files: next, up: true, backup: r.IntN(2) == 0})
			s.outage = 0
			s.idle(time.Duration(r.IntN(60)) * time.Second)
			switch r.IntN(4) {
			case 0:
				overlapped = true
				continue
			case 1:
				s.sendCancel(id)
			}
			s.finish()
			if !overlapped {
				s.checkKept(id)
			}
		}
		s.finish()
	})
}

// chooseWrites decides for each new image whether it writes at once, after a quiet start, or never.
func (s *scenario) chooseWrites(next files) {
	present := s.present(s.Store.Read())
	delays := []time.Duration{0, 0, 20 * time.Second, conversionTakes - tick}
	for _, name := range s.names {
		if image := next[name].image; image != present[name].image && s.rand.IntN(4) > 0 {
			s.disks.delays[image] = delays[s.rand.IntN(len(delays))]
		}
	}
}

// checkKept checks that the rule costs the site only where it applies, and that the undo then does not report success.
func (s *scenario) checkKept(id string) {
	if !s.disks.suspected {
		s.checkSiteWorks()
		return
	}
	undo := s.record(s.record(id).UndoId)
	if undo.GetOutcome() == skep.StackDeploy_SUCCEEDED {
		s.checkSiteWorks()
	}
	isKept := func(part *skep.DeployedService) bool { return part.SpareReason == skep.DeployedService_UNSAVED_DATA }
	if s.disks.saved[id] && slices.ContainsFunc(undo.GetServices(), isKept) {
		s.Fatalf("the undo of %s keeps an image for want of a backup, although it has one", id)
	}
}

// runDisks lets the started tasks write, and gives them the container that an agent reports.
func (w *world) runDisks() {
	for _, t := range w.Tasks() {
		startedAt, hasStarted := w.started[t.Id]
		if !hasStarted {
			continue
		}
		if t.GetStatus().GetContainer() == nil {
			w.reportContainer(t)
		}
		name, image := t.GetServiceAnnotations().GetName(), t.Spec.GetContainer().GetImage()
		delay, writes := w.disks.delays[image]
		isDue := writes && w.Now().Sub(startedAt) >= delay && len(w.writersWith(name)) > 0
		runs := model.Wanted(t.DesiredState) && !model.Terminal(t.GetStatus().GetState())
		if !isDue || !runs || w.disks.wrote[t.Id] {
			continue
		}
		w.note("%s writes with %s", name, image)
		w.disks.wrote[t.Id] = true
		if v, _ := w.Store.Read().Services.Named(name); settingsOf(v.Spec).image == image { // otherwise it is about to stop
			w.disks.converter[name] = image
		}
	}
}

func (w *world) reportContainer(t *api.Task) {
	t = model.Shallow(t)
	t.Status = model.Shallow(t.Status)
	t.Status.RuntimeStatus = &api.TaskStatus_Container{Container: &api.ContainerStatus{ContainerId: t.Id}}
	w.Do(w, func(tx *store.Tx) error { return tx.Update(t) })
}

// hasWritten implements deployserver.HasWritten.
func (w *world) hasWritten(_ context.Context, _ *store.Snapshot, t, previous *api.Task) bool {
	if w.disks == nil {
		return false
	}
	cannotTell := previous == nil || w.disks.rand.IntN(20) == 0
	answer := cannotTell || w.disks.wrote[t.Id]
	w.disks.suspected = w.disks.suspected || answer
	return answer
}

// backUp saves the data of all services, or fails.
func (w *world) backUp(_ context.Context, b coverage.DeployBackup) (coverage.DeployBackupResult, error) {
	if !b.ByDefault {
		return coverage.DeployBackupResult{}, errors.New("only default backups are simulated")
	}
	w.disks.saved[b.DeployID] = w.disks.rand.IntN(4) > 0
	if !w.disks.saved[b.DeployID] {
		return coverage.DeployBackupResult{Done: true, Failure: "the storage is away"}, nil
	}
	return coverage.DeployBackupResult{Done: true, Services: w.names}, nil
}

// checkSaved checks the write of an undo that takes a service back past an image that has written to its data.
func (w *world) checkSaved(s *store.Snapshot, next *api.Service) {
	name, image := store.NameOf(next), settingsOf(next.Spec).image
	undone, converter := undoneDeploy(s), w.disks.converter[name]
	if undone == nil || releaseOf(image) >= releaseOf(converter) {
		return
	}
	if !w.disks.saved[undone.Id] {
		w.Fatalf("an undo returns %s to %s without a backup, although %s has written to its data", name, image, converter)
	}
	delete(w.disks.converter, name)
}
