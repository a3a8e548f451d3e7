package imagesim_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/machine/pairing/pairingserver"
	"skep/internal/state"
	"skep/manager/allocator"
	"skep/manager/controlapi"
	"skep/manager/orchestrator"
	"skep/manager/reaper"
	"skep/manager/scheduler"
	"skep/store"
	"skep/store/collection"
	"skep/store/loop/looptest"
)

var (
	seeds = flag.Uint64("seeds", 10, "run `N` seeds")
	first = flag.Uint64("first", 0, "begin with this `SEED`")
)

const (
	steps     = 200
	shipped   = state.ImageHost + "/web@sha256:000000000000000000000000000000000000000000000000000000000000000" // one more digit completes it
	amd64Only = shipped + "a"
)

// world is a cluster and its simulated machines.
type world struct {
	*looptest.Cluster
	t        *testing.T
	rand     *rand.Rand
	machines []*machine
	history  strings.Builder
}

func TestSeeds(t *testing.T) {
	t.Parallel()
	for seed := *first; seed < *first+*seeds; seed++ {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			t.Parallel()
			w := &world{
				Cluster: looptest.New(pairingserver.Loop(), orchestrator.Loop(), allocator.Loop(), scheduler.Loop(), reaper.Loop()),
				t:       t, rand: rand.New(rand.NewPCG(seed, 0)),
			}
			w.begin()
			for range steps {
				w.randomEvent()
				w.settle()
				w.checkStatus()
			}
			w.heal()
		})
	}
}

// Helper implements looptest.TB.
func (w *world) Helper() {}

// Fatalf implements looptest.TB.
func (w *world) Fatalf(format string, args ...any) {
	w.t.Fatalf("%s\n%s\n%s", w.history.String(), w.Text(), fmt.Sprintf(format, args...))
}

func (w *world) note(format string, args ...any) { fmt.Fprintf(&w.history, format+"\n", args...) }

func (w *world) exec(format string, args ...any) {
	w.note(format, args...)
	w.Draw(w, fmt.Sprintf(format, args...))
}

func pick[T any](w *world, of ...T) T { return of[w.rand.IntN(len(of))] }

func services() []string { return []string{"agent", "web"} }

func (w *world) service(id string) *api.Service {
	svc, _ := w.Store.Read().Services.Get(id)
	return svc
}

func (w *world) begin() {
	w.exec("retain %d", pick(w, 0, 1, 5))
	for i := range 1 + w.rand.IntN(4) {
		m := &machine{
			engine: fmt.Sprint("e", i), swarmd: fmt.Sprint("d", i), architecture: pick(w, "amd64", "amd64", "arm64"),
			up: true, pulled: map[string]bool{},
		}
		w.machines = append(w.machines, m)
		w.exec("node %s platform=linux/%s", m.engine, m.architecture)
		w.exec("node %s runtime=process", m.swarmd)
		if w.rand.IntN(4) > 0 {
			w.startSwarmd(m, true)
		}
	}
	for _, service := range []string{"agent mode=global", "web replicas=" + pick(w, "1", "3")} {
		w.exec("service %s delay=1s deadline=30s update.monitor=1s update.parallelism=%d update.order=%s update.failure=%s",
			service, w.rand.IntN(3), pick(w, "start-first", "stop-first"), pick(w, "pause", "continue", "rollback"))
	}
	w.work(3)
}

func (w *world) randomEvent() {
	m, service := pick(w, w.machines...), pick(w, services()...)
	switch w.rand.IntN(24) {
	case 0, 1, 2:
		w.startSwarmd(m, w.rand.IntN(4) > 0)
	case 3:
		w.stopSwarmd(m)
	case 4:
		w.unpair(m)
	case 5:
		w.powerOff(m)
	case 6, 7, 8:
		w.powerOn(m)
	case 9:
		availability := pick(w, "active", "active", "drain")
		m.drained = availability == "drain"
		w.exec("node %s availability=%s", m.engine, availability)
		w.exec("node %s availability=%s", m.swarmd, availability)
	case 10, 11, 12:
		w.update(service, pick(w, "registry:1", "registry:2", shipped+"1", shipped+"2", shipped+"3", amd64Only))
	case 13:
		w.exec("%s %s", pick(w, "rollback", "resume"), service)
	case 14, 15:
		w.crash(pick(w, w.Tasks()...))
	case 16:
		w.checkNewLeader()
	case 17, 18:
		w.exec("wait %s", pick(w, 2*time.Second, 40*time.Second))
	default:
		w.work(1 + w.rand.IntN(3))
	}
}

// update gives a service another image through the control API.
func (w *world) update(service, image string) {
	w.note("update %s to %s", service, image)
	if state.IsShipped(image) {
		w.Do(w, func(tx *store.Tx) error {
			return collection.ShippedImages().Put(tx, &skep.ShippedImage{Reference: image})
		})
	}
	old := w.service(service)
	spec := proto.CloneOf(old.GetSpec())
	spec.Task.GetContainer().Image, spec.Task.Placement = image, &api.Placement{}
	if image == amd64Only {
		spec.Task.Placement.Platforms = []*api.Platform{{Os: "linux", Architecture: "amd64"}}
	}
	request := &api.UpdateServiceRequest{ServiceId: service, ServiceVersion: old.GetMeta().GetVersion(), Spec: spec}
	_, err := controlapi.New(controlapi.Config{Store: w.Store}).UpdateService(w.t.Context(), request)
	w.checkRefusal(old, image, err)
}

// heal ends every fault, and checks that the services converge on a new shipped image.
func (w *world) heal() {
	for _, m := range w.machines {
		w.powerOn(m)
		w.exec("node %s availability=active", m.engine)
		w.exec("node %s availability=active", m.swarmd)
		m.drained = false
		w.startSwarmd(m, true)
	}
	for _, service := range services() {
		w.update(service, shipped+"f")
	}
	for range 12 {
		w.work(4)
		w.exec("wait 10s")
	}
	w.exec("wait 10m") // the longest time that a task must last after a crash loop
	w.work(1)
	w.checkStatus()
	for _, service := range services() {
		if c := w.statusOf(service); c.GetState() != skep.ServiceConvergence_CONVERGED {
			w.Fatalf("%s does not converge: {%v}", service, c)
		}
	}
}
