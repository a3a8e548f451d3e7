package datasim

import (
	"slices"
	"strings"
	"testing"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/model"
)

func TestSeedsWithImageVolumes(t *testing.T) {
	t.Parallel()
	for seed := *first; seed < *first+*seeds; seed++ {
		if err := RunWithImageVolumes(seed, *steps); err != nil {
			t.Errorf("to repeat it: go test ./internal/testing/sim/datasim -run TestSeedsWithImageVolumes -first %d -seeds 1 -steps %d\n%v",
				seed, *steps, err)
		}
	}
}

// TestChecksCatchOmittedVolumes plants the defect that no node reports a write. Each case leaves out the events whose
// checks would notice that earlier.
func TestChecksCatchOmittedVolumes(t *testing.T) {
	t.Parallel()
	hideWrites := func(w *world) {
		for _, m := range w.machines {
			m.hidesWrites = true
		}
	}
	for name, test := range map[string]struct {
		without []string
		want    string
	}{
		"a backup runs": {nil, "a backup omits volume"},
		"a stack moves": {[]string{"save"}, "omits volume blog_site"},
		"a node drains": {[]string{"save", "move stack"}, "without the upload"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			all := slices.DeleteFunc(imageVolumeEvents(), func(e event) bool { return slices.Contains(test.without, e.name) })
			for seed := range uint64(20) {
				begin := func() *world {
					w := newBlogWorld(seed)
					hideWrites(w)
					return w
				}
				if err := simulate(seed, 150, begin, all, func(*world) {}); err != nil {
					if found, _, _ := strings.Cut(err.Error(), "\n"); strings.Contains(found, test.want) {
						t.Log(found)
						return
					}
				}
			}
			t.Errorf("no check reported %q", test.want)
		})
	}
}

// blogScene runs a test in which the whole blog is on a, and b is free. The job has completed.
func blogScene(t *testing.T, name string, run func(scene)) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		begin := func() *world { return newBlogWorld(2) }
		play := func(w *world) {
			s := scene{world: w, t: t, a: w.machines[0], b: w.machines[1]}
			s.draw("node %s availability=pause", s.b.id)
			s.expectOn(siteName, s.a)
			s.draw("node %s availability=active", s.b.id)
			run(s)
		}
		if err := simulate(2, 0, begin, nil, play); err != nil {
			t.Error(err)
		}
	})
}

func (s scene) moveBlogTo(m *machine) {
	s.Wait(time.Second)
	s.must(s.mover.start(&skep.PlanVolumeMovesRequest{Stack: uploadsStack, To: m.id}))
}

// runJobThat runs the job to its end, and calls during while its container runs.
func (s scene) runJobThat(during func(*api.Task)) {
	s.runSyncer()
	for range 20 {
		s.work()
		newest := slices.MaxFunc(slices.Collect(s.Store.Read().TasksOf(syncerName)), model.ByCreation)
		if newest.Status.State == api.TaskState_RUNNING {
			during(newest)
			s.quiesce()
			return
		}
	}
	s.t.Fatalf("the job does not run:\n%s", s.Text())
}

func TestImageVolumesThatGetData(t *testing.T) {
	t.Parallel()
	blogScene(t, "code and caches pin nothing", func(s scene) {
		for _, target := range []string{codePath, "/app/node_modules", "/tmp"} {
			s.upload(s.task(siteName), target)
		}
		s.runJobThat(func(job *api.Task) { s.upload(job, "/root/.cache") })
		s.expectClaims()
		s.draw("node %s availability=drain", s.a.id)
		s.expectOn(siteName, s.b)
		s.runSyncer()
		s.expectOn(syncerName, s.b)
	})
	blogScene(t, "a drain right after the first write", func(s scene) {
		s.upload(s.task(siteName), "/data")
		s.draw("node %s availability=drain", s.a.id)
		s.expectWait(siteName, "is hold")
	})
	blogScene(t, "a job waits for its data, and moves with it", func(s scene) {
		s.runJobThat(func(job *api.Task) { s.upload(job, "/state") })
		s.checkUploadsSaved()
		s.draw("node %s availability=drain", s.a.id)
		s.runSyncer()
		s.expectWait(syncerName, "is hold")
		s.draw("node %s availability=active", s.a.id)
		s.expectOn(syncerName, s.a)
		s.moveBlogTo(s.b)
		s.expectOn(siteName, s.b)
		s.runSyncer()
		s.expectOn(syncerName, s.b)
	})
	blogScene(t, "a first write during a move", func(s scene) {
		site := s.task(siteName)
		s.moveBlogTo(s.b)
		s.upload(site, "/data")
		for range 20 { // no routine report arrives
			s.settle()
			s.mover.work()
			s.runEngine(s.a)
		}
		s.expectOn(siteName, s.a)
		if failure := s.lastMove().Failure; !strings.Contains(failure, "now also use volume blog_site.1.data") {
			s.t.Errorf("the move has failed with %q", failure)
		}
		for _, to := range []*machine{s.b, s.a} {
			s.moveBlogTo(to)
			s.expectOn(siteName, to)
			s.checkUploadsSaved()
		}
	})
	blogScene(t, "a move before the search has found the first write", func(s scene) {
		s.a.searchesSlowly = true
		s.upload(s.task(siteName), "/data")
		s.moveBlogTo(s.b)
		s.expectOn(siteName, s.a)
		if failure := s.lastMove().Failure; !strings.Contains(failure, "may have new files") {
			s.t.Errorf("the move has failed with %q", failure)
		}
		s.a.searchesSlowly = false
		s.quiesce()
		s.moveBlogTo(s.b)
		s.expectOn(siteName, s.b)
	})
	blogScene(t, "a swarm from before the first write and a move", func(s scene) {
		s.takeBackup()
		s.upload(s.task(siteName), "/data")
		s.quiesce()
		s.moveBlogTo(s.b)
		s.expectOn(siteName, s.b)
		s.upload(s.task(siteName), "/data")
		s.restore(s.backups[0])
		s.expectOn(siteName, s.b)
		s.checkUploadsSaved()
	})
	blogScene(t, "a replaced volume pins nothing, and may be deleted", func(s scene) {
		s.upload(s.task(siteName), "/data")
		s.quiesce()
		replaced := claims.List(s.Store.Read())[0].Volume
		s.rebuildBlog(siteName)
		s.quiesce()
		s.draw("node %s availability=drain", s.a.id)
		s.expectOn(siteName, s.b)
		s.deleteVolume(s.a, replaced)
		s.expectClaims()
	})
}
