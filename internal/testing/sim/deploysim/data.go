package deploysim

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/sites/verdict"
	"skep/internal/stack/deploy"
	"skep/internal/stack/lookup"
	"skep/store"
)

// This file simulates a project whose services share data, and checks that an undo returns an older image to data
// only when the newer one is to blame, or as the last resort for the site.
//
// The site's service needs the backend and the cache, and the backend needs the database. The worker always has the image
// of the site's service. A backup sidecar mounts the volume of the database.
const databaseName, backupName, cacheName = "db", "backup", "cache"

// conversionTakes is longer than the time for which a site may fail.
const conversionTakes = 80 * time.Second

// Sharing is which services of that project mount the data of others.
type Sharing struct {
	// BackupWrites is set if the sidecar's mount is writable.
	BackupWrites bool
	// WorkerWrites is set if the worker mounts the volume of the site's service. Otherwise it has no data.
	WorkerWrites bool
	// SiteReadsBackend is set if the site's service mounts the volume of the backend, as nginx does with PHP-FPM.
	SiteReadsBackend bool
}

func (sh Sharing) mounts() map[string][]*api.Mount {
	volume := func(name string, writable bool) *api.Mount {
		return &api.Mount{Type: api.Mount_VOLUME, Source: name, Target: "/" + name, Readonly: !writable}
	}
	mounts := map[string][]*api.Mount{
		databaseName: {volume("rows", true)},
		backupName:   {volume("rows", sh.BackupWrites)},
		backendName:  {volume("code", true)},
		oldName:      {volume("uploads", true)},
	}
	if sh.WorkerWrites {
		mounts[workerName] = []*api.Mount{volume("uploads", true)}
	}
	if sh.SiteReadsBackend {
		mounts[oldName] = append(mounts[oldName], volume("code", false))
	}
	return mounts
}

// newDataScenario returns a scenario whose first release works.
func newDataScenario(sh Sharing) *scenario {
	s := &scenario{world: newWorld(shape{
		project: true, mounts: sh.mounts(),
		names:     []string{databaseName, backupName, cacheName, backendName, oldName, workerName},
		dependsOn: map[string]string{backendName: databaseName, oldName: backendName},
	})}
	s.Draw(s, "node n2 availability=drain") // a volume belongs to one node
	return s
}

func (s *scenario) deployFirstRelease() {
	first := Edit{}
	for _, name := range s.names {
		first[name] = goodImage
	}
	s.before = s.moveTags(files{}, first, 1)
	s.submit(request{files: s.before, up: true})
	s.finish()
	s.idle(10 * time.Second)
}

// moveTags returns the files after an edit. Each service keeps its tag, and gets the digest of a release.
func (s *scenario) moveTags(before files, edit Edit, release int) files {
	f := maps.Clone(before)
	for i, name := range s.names {
		if kind := edit[name]; kind != "" {
			f[name] = service{image: fmt.Sprintf("%s:latest@sha256:%032d%032d", kind, i, release), replicas: 1}
		}
	}
	f[workerName] = f[oldName]
	return f
}

// releaseOf returns a text by which the images of one service sort from the oldest to the newest.
func releaseOf(image string) string { _, digest, _ := strings.Cut(image, "@"); return digest }

// DataCase is an edit of the project with data that is undone.
type DataCase struct {
	Sharing
	Edit Edit
	// CancelAfter is when the user cancels the deploy, or 0.
	CancelAfter time.Duration
	// Keep names the services that have their new image in the end.
	Keep []string
}

// RunDataCase runs up for a case. It does so once for each transaction, and kills the leader before that one.
func RunDataCase(c DataCase) error {
	for fatal, transactions := 0, 1; fatal <= transactions; fatal++ {
		s := newDataScenario(c.Sharing)
		err := s.try(func() {
			s.deployFirstRelease()
			n := 0
			s.dies = func() bool { n++; return n == fatal }
			next := s.moveTags(s.before, c.Edit, 2)
			id := s.submit(request{files: next, up: true})
			if c.CancelAfter > 0 {
				s.idle(c.CancelAfter)
				s.sendCancel(id)
			}
			s.finish()
			if fatal == 0 {
				transactions = n
			}
			want := maps.Clone(s.before)
			for _, name := range c.Keep {
				want[name] = next[name]
			}
			s.expect(want, s.names, "an undo that spares the data")
			if undo := s.record(s.record(id).UndoId); undo.GetOutcome() != skep.StackDeploy_SUCCEEDED {
				s.Fatalf("the undo of %s is %s: %s", id, undo.GetOutcome(), undo.GetCause())
			}
			s.checkSiteWorks()
		})
		if err != nil {
			return fmt.Errorf("death before transaction %d: %w", fatal, err)
		}
	}
	return nil
}

// RunData simulates a series of deploys of the project with data. They may overlap or be cancelled, and the leader dies at random.
func RunData(seed uint64) error {
	r := rand.New(rand.NewPCG(seed, 0))
	s := newDataScenario(Sharing{BackupWrites: r.IntN(3) == 0, WorkerWrites: r.IntN(2) == 0, SiteReadsBackend: r.IntN(2) == 0})
	s.rand = r
	return s.try(func() {
		s.deployFirstRelease()
		deaths := rand.New(rand.NewPCG(seed, 1))
		s.dies = func() bool { return deaths.IntN(10) == 0 }
		overlapped := false
		for release := 2; release <= 4; release++ {
			next := s.moveTags(s.present(s.Store.Read()), s.randomDataEdit(), release)
			id := s.submit(request{files: next, up: true})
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
				s.checkSiteWorks()
			}
		}
		s.finish()
	})
}

// randomDataEdit gives about half of the services a new image.
func (s *scenario) randomDataEdit() Edit {
	kinds := map[string][]string{
		databaseName: {goodImage, slowImage, convertingImage, convertingImage, crashingImage, erringImage},
		backupName:   {goodImage, goodImage, crashingImage},
		cacheName:    {goodImage, erringImage, crashingImage},
		backendName:  {goodImage, goodImage, slowImage, convertingImage, erringImage},
		oldName:      {goodImage, goodImage, slowImage, needyImage, crashingImage, erringImage},
	}
	edit := Edit{}
	for _, name := range s.names {
		if choice := kinds[name]; len(choice) > 0 && s.rand.IntN(2) == 0 {
			edit[name] = choice[s.rand.IntN(len(choice))]
		}
	}
	return edit
}

// checkSiteWorks checks that sparing a service has not cost the site.
func (s *scenario) checkSiteWorks() {
	if verdict.Judge(visit(s.Store.Read())).Row.Fails() {
		s.Fatalf("the site is broken after the last deploy has ended")
	}
}

// lacksCache reports whether no working cache runs.
func (w *world) lacksCache() bool {
	return !slices.ContainsFunc(w.Tasks(), func(t *api.Task) bool {
		return t.GetServiceAnnotations().GetName() == cacheName && isRunning(t) && works(t.Spec.GetContainer().GetImage())
	})
}

// checkDowngrade checks the write of an undo that takes a service with data back to an older image.
func (w *world) checkDowngrade(s *store.Snapshot, old, next *api.Service) {
	name, image := store.NameOf(next), settingsOf(next.Spec).image
	undone := undoneDeploy(s)
	if undone == nil || len(w.writersWith(name)) == 0 || image == settingsOf(old.GetSpec()).image {
		return
	}
	if undone.Outcome == skep.StackDeploy_CANCELLED && !w.hasSite(name) && w.isStarting(old) {
		w.Fatalf("a cancellation reverts %s while its new image starts", name)
	}
	converted := w.lastReady[name]
	if releaseOf(image) >= releaseOf(converted) {
		return
	}
	if !w.mayBeToBlame(name, undone) {
		w.Fatalf("an undo returns %s to %s, although %s has worked on its data", name, image, converted)
	}
}

// mayBeToBlame reports whether a deploy has given a broken image to a service, to one that writes to the same data, or to
// a service with data behind it. In the last case the site breaks, and the undo reverts the database last.
func (w *world) mayBeToBlame(name string, d *skep.StackDeploy) bool {
	if name == workerName {
		name = oldName // it goes with the site's service
	}
	suspects := w.writersWith(name)
	for _, writer := range w.writersWith(name) {
		for behind := w.dependsOn[writer]; behind != ""; behind = w.dependsOn[behind] {
			suspects = append(suspects, behind)
		}
	}
	// The simulated conversion causes no load, so only a cancellation can tell it from a start that hangs.
	hangs := func(suspect string) bool {
		v, _ := w.Store.Read().Services.Named(suspect)
		return d.Outcome != skep.StackDeploy_CANCELLED && w.outage >= verdict.ErrorLimit && w.isStarting(v)
	}
	return slices.ContainsFunc(suspects, func(suspect string) bool { return !works(w.submitted[d.Id][suspect].image) || hangs(suspect) })
}

// writersWith returns the services that can write to the same data as a service, including that one.
func (w *world) writersWith(name string) (writers []string) {
	for _, own := range w.mounts[name] {
		for _, other := range w.names {
			writes := func(m *api.Mount) bool { return m.Source == own.Source && !m.Readonly }
			if !own.Readonly && slices.ContainsFunc(w.mounts[other], writes) {
				writers = append(writers, other)
			}
		}
	}
	return writers
}

// hasSite is also true for the worker, which stays or returns with the site's service.
func (w *world) hasSite(name string) bool { return name == oldName || name == workerName }

// isStarting reports whether v has a task that is converting its data with its present image.
func (w *world) isStarting(v *api.Service) bool {
	image := settingsOf(v.Spec).image
	return works(image) && slices.ContainsFunc(w.Tasks(), func(t *api.Task) bool {
		return t.ServiceId == v.Id && t.GetStatus().GetState() == api.TaskState_STARTING && t.Spec.GetContainer().GetImage() == image
	})
}

// undoneDeploy returns the deploy whose undo is running, or nil.
func undoneDeploy(s *store.Snapshot) *skep.StackDeploy {
	deploys := lookup.DeploysOf(s, stackName)
	for _, undo := range deploys {
		if undo.Undoes == "" || deploy.Decided(undo) {
			continue
		}
		if i := slices.IndexFunc(deploys, func(d *skep.StackDeploy) bool { return d.Id == undo.Undoes }); i >= 0 {
			return deploys[i]
		}
	}
	return nil
}
