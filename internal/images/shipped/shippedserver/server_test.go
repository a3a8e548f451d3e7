package shippedserver_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"path"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/images/shipped"
	"skep/internal/images/shipped/layers"
	"skep/internal/images/shipped/shippedserver"
	"skep/internal/state"
	"skep/internal/sys/vfs"
	"skep/internal/testing/inproc"
	"skep/model"
	"skep/store"
	"skep/store/collection"
	"skep/store/revision"
)

// swarm is two managers that share a store. Only the first votes, so a commit there copies nothing.
type swarm struct {
	*testing.T
	store         *store.Store
	first, second *shippedserver.Server
}

func run(t *testing.T, test func(*swarm)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := &swarm{T: t, store: store.NewLocal(store.Config{})}
		conns := []*inproc.Conn{{}, {}}
		manager := func(self int) *shippedserver.Server {
			server := &shippedserver.Server{
				Store: s.store, Layers: layers.Open(vfs.NewMem(), "."), Log: slog.New(slog.DiscardHandler),
				ReadBarrier: func(context.Context) error { return nil },
				Managers: func() []shippedserver.Manager {
					return []shippedserver.Manager{
						{RaftID: uint64(1 + self), Self: true, Voter: self == 0},
						{RaftID: uint64(2 - self), Voter: self != 0, Client: skep.NewImageLayersClient(conns[1-self])},
					}
				},
			}
			skep.RegisterImageLayersServer(conns[self], server)
			return server
		}
		s.first, s.second = manager(0), manager(1)
		test(s)
	})
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func wait(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func (s *swarm) deployer(stacks ...string) context.Context {
	return rights.With(s.Context(), &rights.Caller{Rights: &skep.Rights{Role: skep.Rights_DEPLOY, Stacks: stacks}})
}

func (s *swarm) create(o store.Object) {
	must(s.store.Propose(func(tx *store.Tx) error { return tx.Create(o) }))
}

func (s *swarm) recorded(reference string) bool {
	_, exists := collection.ShippedImages().Get(s.store.Read(), state.ShippedImageID(reference))
	return exists
}

func (s *swarm) equal(what string, got, want any) {
	s.Helper()
	if got != want {
		s.Errorf("%s: got %v, want %v", what, got, want)
	}
}

func (s *swarm) fails(err error, kind model.Kind, text string) {
	s.Helper()
	if err == nil || model.KindOf(err) != kind || !strings.Contains(err.Error(), text) {
		s.Errorf("got %v, want an error of kind %v with %q", err, kind, text)
	}
}

// uploadStream has one message.
type uploadStream struct {
	grpc.ServerStream
	context func() context.Context
	message *skep.UploadLayerRequest
}

func (u *uploadStream) Context() context.Context                   { return u.context() }
func (*uploadStream) SendAndClose(*skep.UploadLayerResponse) error { return nil }

func (u *uploadStream) Recv() (m *skep.UploadLayerRequest, err error) {
	if m, u.message = u.message, nil; m == nil {
		err = io.EOF
	}
	return m, err
}

func upload(ctx context.Context, to *shippedserver.Server, stack, layer string) error {
	message := &skep.UploadLayerRequest{Stack: stack, Digest: shipped.Digest([]byte(layer)), Data: []byte(layer)}
	return to.UploadLayer(&uploadStream{context: func() context.Context { return ctx }, message: message})
}

func config(architecture, layer string) []byte {
	return fmt.Appendf(nil, `{"os":"linux","architecture":%q,"rootfs":{"diff_ids":[%q]}}`, architecture, shipped.Digest([]byte(layer)))
}

// commit returns the reference of an image with one layer, or "" if that must be uploaded first.
func commit(ctx context.Context, to *shippedserver.Server, stack, layer string) string {
	r := &skep.CommitImageRequest{Stack: stack, Name: "web", Configs: [][]byte{config("amd64", layer)}, ForDeploy: true}
	return must(to.CommitImage(ctx, r)).Reference
}

func (s *swarm) ship(layer string) string {
	s.equal("upload", upload(s.Context(), s.first, "shop", layer), nil)
	return commit(s.Context(), s.first, "shop", layer)
}

func TestQuotaLimitsEachStackOfTheDeployRole(t *testing.T) {
	run(t, func(s *swarm) {
		labels := map[string]string{state.ImageQuotaLabel: "10"}
		s.create(&api.Cluster{Id: "c", Spec: &api.ClusterSpec{Annotations: &api.Annotations{Name: "default", Labels: labels}}})
		ci := s.deployer("shop", "blog")
		s.equal("within the quota", upload(ci, s.first, "shop", "123456"), nil)
		s.fails(upload(ci, s.first, "shop", "abcde"), model.Exhausted, "--image-quota")
		commit(ci, s.first, "shop", "123456")
		wait(2 * layers.Grace) // only the record counts now
		s.fails(upload(ci, s.first, "shop", "abcde"), model.Exhausted, "quota of 10B")
		s.equal("layers after the refusals", len(must(s.first.Layers.List())), 1)
		s.equal("the rest of the quota", upload(ci, s.first, "shop", "abcd"), nil)
		s.equal("another stack", upload(ci, s.first, "blog", "abcde"), nil)
		s.equal("an admin", upload(s.Context(), s.first, "shop", "more than the quota"), nil)
	})
}

func TestOnlyAnAdminSaysWhereAnImageWasBuilt(t *testing.T) {
	run(t, func(s *swarm) {
		id := state.ShippedImageID(s.ship("layer"))
		builtOnAfterCommit := func(ctx context.Context, node string) string {
			r := &skep.CommitImageRequest{Stack: "shop", Name: "web", Configs: [][]byte{config("amd64", "layer")}, BuiltOn: node}
			must(s.first.CommitImage(ctx, r))
			stored, _ := collection.ShippedImages().Get(s.first.Store.Read(), id)
			return stored.GetBuiltOn()
		}
		s.equal("an admin", builtOnAfterCommit(s.Context(), "a"), "a")
		s.equal("a deploy user", builtOnAfterCommit(s.deployer("shop"), "b"), "a")
	})
}

func TestRecordsOfAStackAreLimitedInSize(t *testing.T) {
	run(t, func(s *swarm) {
		s.ship("layer")
		r := &skep.CommitImageRequest{Stack: "shop"}
		for i := range 8 {
			r.Configs = append(r.Configs, append(config(fmt.Sprint("cpu", i), "layer"), strings.Repeat(" ", 63<<10)...))
		}
		var err error
		for i := 0; i < 40 && err == nil; i++ {
			r.Name = fmt.Sprint("web", i)
			_, err = s.first.CommitImage(s.deployer("shop"), r)
		}
		s.fails(err, model.Exhausted, "16 MiB")
	})
}

func TestDigestGivesNoLayerOfAnotherStack(t *testing.T) {
	run(t, func(s *swarm) {
		s.ship("private")
		blog := s.deployer("blog")
		s.equal("commit", commit(blog, s.first, "blog", "private"), "")
		found := must(s.first.FindImage(blog, &skep.FindImageRequest{Stack: "blog", Name: "web", Configs: [][]byte{config("amd64", "private")}}))
		s.equal("missing layers", len(found.Missing), 1)
		s.equal("listed images", len(must(s.first.ListImages(blog, nil)).Images), 0)

		s.equal("upload", upload(blog, s.first, "blog", "own"), nil)
		id := state.ShippedImageID(commit(blog, s.first, "blog", "own"))
		own, _ := collection.ShippedImages().Get(s.store.Read(), id)
		pull := &skep.PullBlobRequest{Reference: own.Reference, Token: own.Token, Digest: shipped.Digest([]byte("private"))}
		s.fails(s.first.PullBlob(pull, nil), model.NotFound, "no blob")
		pull.Reference = commit(s.Context(), s.first, "shop", "private")
		s.fails(s.first.PullBlob(pull, nil), model.NotFound, "no image with this login")
	})
}

func TestFindImageComparesOnePlatformOfAGivenImage(t *testing.T) {
	run(t, func(s *swarm) {
		s.ship("intel")
		s.ship("arm")
		configs := [][]byte{config("amd64", "intel"), config("arm64", "arm")}
		both := must(s.first.CommitImage(s.Context(), &skep.CommitImageRequest{Stack: "shop", Name: "web", Configs: configs})).Reference
		find := func(name string, configs ...[]byte) string {
			return must(s.first.FindImage(s.Context(), &skep.FindImageRequest{Stack: "shop", Name: name, Configs: configs})).Reference
		}
		s.equal("all platforms", find("web", configs...), both)
		s.equal("one platform", find("web", configs[1]), "")
		s.equal("one platform of the image", find(path.Base(both), configs[1]), both)
		s.equal("another build", find(path.Base(both), config("amd64", "arm")), "")
	})
}

func TestCollectionKeepsWhatMayRunAgain(t *testing.T) {
	run(t, func(s *swarm) {
		task := func(image string) *api.TaskSpec {
			return &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: image}}}
		}
		current, previous, running, unused := s.ship("current"), s.ship("previous"), s.ship("running"), s.ship("unused")
		s.create(&api.Service{
			Id: "web", Spec: &api.ServiceSpec{Annotations: &api.Annotations{Name: "web"}, Task: task(current)},
			PreviousSpec: &api.ServiceSpec{Task: task(previous)},
		})
		s.create(&api.Task{Id: "t", ServiceId: "web", Spec: task(running), DesiredState: api.TaskState_RUNNING})
		earlier := s.ship("earlier")
		content := &skep.StackContent{Services: []*skep.StackService{{Spec: &api.ServiceSpec{Task: task(earlier)}}}}
		s.equal("revision", revision.Add(s.Context(), s.store, "shop", &skep.StackRevision{RecordId: "r"}, content), nil)
		go s.first.Collect(s.Context())
		go s.first.Follow(s.Context())
		wait(55 * time.Minute)
		s.equal("an image whose deploy may yet begin", s.recorded(unused), true)
		wait(2 * layers.Grace)
		for reference, kept := range map[string]bool{current: true, previous: true, running: true, earlier: true, unused: false} {
			s.equal(reference, s.recorded(reference), kept)
		}
		s.equal("layers", len(must(s.first.Layers.List())), 4)
		s.equal("a collected image without its layer", commit(s.Context(), s.first, "shop", "unused"), "")
		s.equal("shipped again", s.ship("unused"), unused)
	})
}

func TestCollectionDuringAnUploadAndALeaderChangeLosesNothing(t *testing.T) {
	run(t, func(s *swarm) {
		ci := s.deployer("shop")
		term, resign := context.WithCancel(s.Context())
		go s.first.Collect(term)
		go s.first.Follow(s.Context())
		go s.second.Follow(s.Context())
		old := s.ship("base")
		wait(55 * time.Minute)
		s.equal("upload", upload(ci, s.first, "shop", "new"), nil)
		wait(30 * time.Minute)
		s.equal("the unused image", s.recorded(old), false)
		s.equal("a layer without an image yet", commit(ci, s.first, "shop", "new") != "", true)

		s.equal("upload", upload(ci, s.first, "shop", "newer"), nil)
		resign()
		go s.second.Collect(s.Context())
		s.equal("a layer that only the old leader has", commit(ci, s.second, "shop", "newer"), "")
		s.equal("upload", upload(ci, s.second, "shop", "newer"), nil)
		wait(30 * time.Minute)
		s.equal("committed", commit(ci, s.second, "shop", "newer") != "", true)
		wait(15 * time.Minute)
		images := must(s.second.ListImages(ci, nil)).Images
		s.equal("images", len(images), 2)
		for _, image := range images {
			s.equal("copies", image.Copies, uint32(2))
		}
	})
}

func TestManagerWithTheOnlyCopyStays(t *testing.T) {
	run(t, func(s *swarm) {
		s.ship("layer")
		s.fails(s.second.CheckRemoval(s.Context(), 1), model.Precondition, "only copy")
		s.equal("removal of the other", s.first.CheckRemoval(s.Context(), 2), nil)
		go s.second.Follow(s.Context())
		wait(time.Second)
		s.equal("removal after the copy", s.second.CheckRemoval(s.Context(), 1), nil)
	})
}
