package diskspace

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
	"skep/store/revision"
)

// swarm has the paired node "a" and the unpaired engine "b".
type swarm struct {
	*Server
	t                         *testing.T
	percent, measures, prunes atomic.Uint32
	imagePercent              atomic.Uint32
	silent, refuses           atomic.Bool
	pinned                    atomic.Pointer[skep.NodeKeepImages]
}

func newSwarm(t *testing.T) *swarm {
	t.Helper()
	s := &swarm{t: t}
	s.Server = &Server{
		Store: store.NewLocal(store.Config{Freeze: true}), ClusterID: "c", Ask: s.answer, Log: slog.New(slog.DiscardHandler),
		Audit: func(context.Context, string, string, string) error { return errors.New("the disk is full") },
	}
	s.create(pair.WithRecord(&api.Node{Id: "a"}, pair.Record{Swarmd: "d"}), &api.Node{Id: "b"},
		pair.WithRecord(&api.Node{Id: "d"}, pair.Record{Engine: "a"}), &api.Cluster{Id: "c"})
	return s
}

func (s *swarm) update(change func(*store.Tx) error) {
	s.t.Helper()
	if err := s.Store.Update(s.t.Context(), change); err != nil {
		s.t.Fatal(err)
	}
}

func (s *swarm) create(objects ...store.Object) {
	s.t.Helper()
	for _, o := range objects {
		s.update(func(tx *store.Tx) error { return tx.Create(o) })
	}
}

func (s *swarm) setAutomatic(value string) {
	s.t.Helper()
	s.update(func(tx *store.Tx) error {
		old, _ := tx.Clusters.Get("c")
		spec := &api.ClusterSpec{Annotations: &api.Annotations{Labels: map[string]string{state.ImagePruneLabel: value}}}
		return tx.Update(&api.Cluster{Id: "c", Meta: old.Meta, Spec: spec})
	})
}

func (s *swarm) answer(ctx context.Context, _ pair.Machine, r *skep.ManagerMessage) (*skep.NodeMessage, error) {
	if s.silent.Load() {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	if keep := r.GetKeepImages(); keep != nil {
		s.pinned.Store(keep)
		return &skep.NodeMessage{}, nil
	}
	if r.GetPruneImages() != nil {
		s.prunes.Add(1)
		pruned := &skep.NodePrune{Images: []*skep.PrunedImage{{Name: "web:1"}}}
		if s.refuses.Load() {
			pruned.Images[0].Error = "device busy"
		}
		return &skep.NodeMessage{Message: &skep.NodeMessage_Pruned{Pruned: pruned}}, nil
	}
	s.measures.Add(1)
	disk := &skep.EngineDisk{UsedPercent: s.percent.Load(), ImageDisks: []*skep.EngineDisk{{UsedPercent: s.imagePercent.Load()}}}
	return &skep.NodeMessage{Message: &skep.NodeMessage_Disk{Disk: disk}}, nil
}

func TestNeededImages(t *testing.T) {
	t.Parallel()
	task := func(image string) *api.TaskSpec {
		return &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: image}}}
	}
	spec := func(image string) *api.ServiceSpec { return &api.ServiceSpec{Task: task(image)} }
	job := spec("job")
	job.Mode = &api.ServiceSpec_ReplicatedJob{ReplicatedJob: &api.ReplicatedJob{}}
	s := newSwarm(t)
	s.create(&api.Service{Id: "web", Spec: spec("current"), PreviousSpec: spec("previous")},
		&api.Service{Id: "job", Spec: job},
		&api.Task{Id: "1", Spec: task("outdated"), DesiredState: api.TaskState_RUNNING},
		&api.Task{Id: "2", Spec: task("stopped"), DesiredState: api.TaskState_SHUTDOWN})
	for _, image := range slices.Concat([]string{"saved", "dropped"}, strings.Split("0123456789", "")) {
		content := &skep.StackContent{Services: []*skep.StackService{{Spec: spec(image)}}}
		if err := revision.Add(t.Context(), s.Store, "shop", &skep.StackRevision{RecordId: image}, content); err != nil {
			t.Fatal(err)
		}
		if image != "saved" {
			continue
		}
		if err := s.Store.Update(t.Context(), func(tx *store.Tx) error {
			return revision.NoteUpdateBackup(tx, &skep.UpdateBackup{Stack: "shop", Revision: 1}, true)
		}); err != nil {
			t.Fatal(err)
		}
	}
	const want = "0 1 2 3 4 5 6 7 8 9 current job outdated previous saved"
	if got := strings.Join(neededImages(s.Store.Read()), " "); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestPruneReportsEveryNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm(t)
		for id, want := range map[string]model.Kind{"b": model.Precondition, "x": model.NotFound} {
			if _, err := s.PruneImages(t.Context(), &skep.PruneImagesRequest{NodeId: id}); model.KindOf(err) != want {
				t.Errorf("node %s: got %v, want %v", id, err, want)
			}
		}
		r, err := s.PruneImages(t.Context(), &skep.PruneImagesRequest{})
		if err != nil || len(r.Nodes) != 1 || len(r.Nodes[0].Images) != 1 || !slices.Equal(r.Unpaired, []string{"b"}) {
			t.Errorf("got %v, %v; want an image from a, and b as unpaired", r, err)
		}
		if got := strings.Join(r.Nodes[0].Warnings, ""); !strings.Contains(got, "the disk is full") {
			t.Errorf("got the warnings %q, want why there is no audit entry", got)
		}
		s.silent.Store(true)
		r, err = s.PruneImages(t.Context(), &skep.PruneImagesRequest{NodeId: "a"})
		if err != nil || !strings.Contains(r.Nodes[0].Error, "no reply") {
			t.Errorf("got %v, %v; want an error for the node", r, err)
		}
	})
}

func TestMeasurementIsReusedAndOutlivesAFailure(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm(t)
		expect := func(percent uint32, failed bool) {
			t.Helper()
			r, err := s.ListDisks(t.Context(), &skep.ListDisksRequest{})
			if err != nil || len(r.Disks) != 1 || r.Disks[0].UsedPercent != percent || (r.Disks[0].Error != "") != failed {
				t.Fatalf("got %v, %v; want %d%% and failed = %t", r, err, percent, failed)
			}
		}
		s.percent.Store(95)
		expect(95, false)
		s.percent.Store(50)
		s.silent.Store(true)
		expect(95, false)
		time.Sleep(measureInterval)
		expect(95, true)
		s.silent.Store(false)
		time.Sleep(retryInterval)
		expect(50, false)
	})
}

func TestAutomaticPruning(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm(t)
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		running.Go(func() { _ = s.Run(ctx) })
		expect := func(when string, d time.Duration, want uint32) {
			t.Helper()
			time.Sleep(d)
			synctest.Wait()
			if got := s.prunes.Swap(0); got != want {
				t.Fatalf("%s: got %d prunes in %v, want %d", when, got, d, want)
			}
		}
		s.percent.Store(80)
		expect("by default", 72*time.Hour, 0)
		if s.measures.Load() > 0 {
			t.Error("the leader measured a disk with the setting off")
		}
		s.setAutomatic("true")
		expect("when turned on", 0, 1)
		expect("at 80%", 49*time.Hour, 2)
		s.percent.Store(81)
		expect("on passing 80%", time.Minute, 1)
		expect("above 80%", 150*time.Minute, 2)
		s.percent.Store(70)
		s.silent.Store(true)
		expect("while the node is silent", 2*time.Hour, 0)
		s.silent.Store(false)
		expect("after a failure", 2*time.Hour, 1)
		s.imagePercent.Store(81)
		expect("when the image disk passes 80%", time.Minute, 1)
		s.setAutomatic("false")
		s.percent.Store(99)
		expect("when turned off", 72*time.Hour, 0)
	})
}

func TestAFailedAutomaticPruneIsReportedUntilOneSucceeds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm(t)
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		running.Go(func() { _ = s.Run(ctx) })
		expect := func(when, want string) {
			t.Helper()
			synctest.Wait()
			listed, err := s.ListDisks(ctx, &skep.ListDisksRequest{})
			if err != nil || listed.Disks[0].PruneFailure != want {
				t.Fatalf("%s: got %v, %v; want the failure %q", when, listed, err, want)
			}
		}
		s.refuses.Store(true)
		s.setAutomatic("true")
		expect("after a refusal", "remove web:1: device busy")
		s.refuses.Store(false)
		if _, err := s.PruneImages(ctx, &skep.PruneImagesRequest{}); err != nil {
			t.Fatal(err)
		}
		expect("after the remedy", "")
	})
}

func TestHangingNodeDelaysNoOther(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm(t)
		s.create(pair.WithRecord(&api.Node{Id: "hangs"}, pair.Record{Swarmd: "e"}),
			pair.WithRecord(&api.Node{Id: "e"}, pair.Record{Engine: "hangs"}))
		var hanging atomic.Uint32
		s.Ask = func(ctx context.Context, m pair.Machine, r *skep.ManagerMessage) (*skep.NodeMessage, error) {
			if m.Engine.Id != "hangs" || r.GetPruneImages() == nil {
				return s.answer(ctx, m, r)
			}
			hanging.Add(1)
			<-ctx.Done()
			return nil, ctx.Err()
		}
		s.setAutomatic("true")
		time.AfterFunc(time.Second, func() { s.percent.Store(90) })
		ctx, cancel := context.WithTimeout(t.Context(), 5*measureInterval/2)
		defer cancel()
		if err := s.Run(ctx); err != nil || s.prunes.Load() != 2 || hanging.Load() != 1 {
			t.Errorf("got %v, %d prunes of the node that filled up and %d of the other; want 2 and 1",
				err, s.prunes.Load(), hanging.Load())
		}
	})
}

func TestNewLeaderRepeatsAnInterruptedPrune(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm(t)
		s.setAutomatic("true")
		lead := func(term time.Duration) (prunes uint32) {
			ctx, cancel := context.WithTimeout(t.Context(), term)
			defer cancel()
			leader, began := &Server{Store: s.Store, ClusterID: s.ClusterID, Ask: s.Ask, Log: s.Log}, time.Now()
			if err := leader.Run(ctx); err != nil || time.Since(began) != term {
				t.Fatalf("a term of %v ended after %v with %v", term, time.Since(began), err)
			}
			return s.prunes.Swap(0)
		}
		s.silent.Store(true)
		lead(pruneTimeout / 2)
		s.silent.Store(false)
		if got := lead(time.Second); got != 1 {
			t.Errorf("the new leader began with %d prunes, want 1", got)
		}
		if got := lead(25 * time.Hour); got != 2 {
			t.Errorf("the next leader pruned %d times in 25 hours, want 2", got)
		}
	})
}
