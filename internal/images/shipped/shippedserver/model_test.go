package shippedserver_test

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/images/shipped"
	"skep/internal/images/shipped/layers"
	"skep/internal/images/shipped/shippedserver"
	"skep/internal/sys/vfs"
	"skep/internal/testing/inproc"
	"skep/store"
)

// member is a run of one manager of a quorum.
type member struct {
	*shippedserver.Server
	client skep.ImageLayersClient
	stop   func()
}

// quorum is three managers that share a store, at most one of which is down.
type quorum struct {
	*swarm
	disks   [3]*vfs.Mem
	members [3]atomic.Pointer[member] // nil while it is down
	// layerOf holds the layer of each committed image by its reference, and used the reference of each service.
	layerOf, used map[string]string
}

// Whatever the order of uploads, deploys, collections and failures, a committed image is on a majority of the
// disks, and stays there while a service uses it. In the end every manager has the used layers and no others.
func TestStoreKeepsItsRulesInRandomRuns(t *testing.T) {
	t.Parallel()
	for seed := range uint64(30) {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			run(t, func(s *swarm) {
				q := &quorum{swarm: s, layerOf: map[string]string{}, used: map[string]string{}}
				for i := range q.disks {
					q.disks[i] = vfs.NewMem()
					q.start(i)
				}
				random := rand.New(rand.NewPCG(seed, 0))
				for range 60 {
					q.randomEvent(random)
					synctest.Wait()
					q.checkUsed(2)
				}
				q.startAll()
				wait(6 * time.Hour)
				q.checkUsed(3)
				q.checkCollected()
			})
		})
	}
}

func (q *quorum) start(self int) {
	server := &shippedserver.Server{
		Store: q.store, Layers: layers.Open(q.disks[self], "."), Log: slog.New(slog.DiscardHandler),
		ReadBarrier: func(context.Context) error { return nil },
		Managers: func() (all []shippedserver.Manager) {
			for i := range q.members {
				all = append(all, shippedserver.Manager{RaftID: uint64(i + 1), Self: i == self, Voter: true})
				if m := q.members[i].Load(); m != nil && i != self {
					all[i].Client = m.client
				}
			}
			return all
		},
	}
	conn := &inproc.Conn{}
	skep.RegisterImageLayersServer(conn, server)
	ctx, cancel := context.WithCancel(q.Context())
	var running sync.WaitGroup
	q.members[self].Store(&member{server, skep.NewImageLayersClient(conn), func() { cancel(); running.Wait() }})
	running.Go(func() { server.Follow(ctx) })
	running.Go(func() { _ = server.Collect(ctx) }) // any of them may be the leader
}

func (q *quorum) startAll() {
	for i := range q.members {
		if q.members[i].Load() == nil {
			q.start(i)
		}
	}
	synctest.Wait()
}

func (q *quorum) randomEvent(random *rand.Rand) {
	i, layer, service := random.IntN(3), fmt.Sprint("layer", random.IntN(6)), fmt.Sprint("service", random.IntN(2))
	m := q.members[i].Load()
	switch event := random.IntN(10); {
	case m == nil:
		q.start(i)
	case event == 0: // the client is interrupted before it commits
		q.equal("upload", upload(q.Context(), m.Server, "shop", layer), nil)
	case event < 4:
		if reference := q.ship(m, layer); event > 1 {
			q.use(service, reference)
		}
	case event == 4:
		q.use(service, "registry")
	case event < 7:
		q.startAll()
		q.members[i].Swap(nil).stop()
	case event == 7: // a manager is replaced by one with an empty disk
		q.startAll()
		q.members[i].Swap(nil).stop()
		q.disks[i] = vfs.NewMem()
		q.start(i)
	default:
		wait([]time.Duration{time.Minute, 50 * time.Minute, 3 * time.Hour}[random.IntN(3)])
	}
}

// ship uploads and commits an image through m, and returns its reference.
func (q *quorum) ship(m *member, layer string) string {
	reference := commit(q.Context(), m.Server, "shop", layer)
	if reference == "" {
		q.equal("upload", upload(q.Context(), m.Server, "shop", layer), nil)
		reference = commit(q.Context(), m.Server, "shop", layer)
	}
	if copies := q.copies(layer); reference == "" || copies < 2 {
		q.Fatalf("%s was committed as %q with %d copies", layer, reference, copies)
	}
	q.layerOf[reference] = layer
	return reference
}

func (q *quorum) use(service, image string) {
	task := &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: image}}}
	if _, exists := q.used[service]; exists {
		must(q.store.Propose(func(tx *store.Tx) error { return tx.Remove(store.KindService, service) }))
	}
	q.create(&api.Service{Id: service, Spec: &api.ServiceSpec{Annotations: &api.Annotations{Name: service}, Task: task}})
	q.used[service] = image
}

func (q *quorum) copies(layer string) (n int) {
	for _, disk := range q.disks {
		if slices.Contains(must(layers.Open(disk, ".").List()), shipped.Digest([]byte(layer))) {
			n++
		}
	}
	return n
}

func (q *quorum) checkUsed(minCopies int) {
	for _, reference := range q.used {
		if layer, shipped := q.layerOf[reference]; shipped && (!q.recorded(reference) || q.copies(layer) < minCopies) {
			q.Fatalf("the used %s has %d copies; its record exists: %t", layer, q.copies(layer), q.recorded(reference))
		}
	}
}

func (q *quorum) checkCollected() {
	for reference, layer := range q.layerOf {
		used := reference == q.used["service0"] || reference == q.used["service1"]
		if !used && (q.recorded(reference) || q.copies(layer) > 0) {
			q.Errorf("the unused %s has %d copies; its record exists: %t", layer, q.copies(layer), q.recorded(reference))
		}
	}
}
