package placesim

import (
	"bytes"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/project/placement"
	"skep/internal/state"
	"skep/internal/testing/sim"
	"skep/model"
	"skep/store"
	"skep/store/loop/looptest"
)

var (
	seeds = flag.Uint64("seeds", 20, "run `N` seeds")
	first = flag.Uint64("first", 0, "begin with this `SEED`")
)

const steps, maxMachines = 120, 4

func TestSeeds(t *testing.T) {
	t.Parallel()
	for seed := *first; seed < *first+*seeds; seed++ {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, seed)
			for range steps {
				w.step()
			}
			w.rest()
		})
	}
}

// world is a swarm, with what its engines know.
type world struct {
	*looptest.Cluster
	t    *testing.T
	rand *rand.Rand
	log  strings.Builder
	// created counts the IDs that were given to services, nodes and images.
	created int
	memory
	backups []backup
}

// memory is what a restore of the swarm takes back.
type memory struct {
	// lastMachine holds, by the name of a service, the name of the machine on which it last ran.
	lastMachine map[string]string
	// judged holds the IDs of the tasks whose assignment has been checked.
	judged map[string]bool
}

func (m memory) clone() memory { return memory{maps.Clone(m.lastMachine), maps.Clone(m.judged)} }

type backup struct {
	state *store.Snapshot
	memory
}

func newWorld(t *testing.T, seed uint64) *world {
	w := &world{Cluster: sim.NewCluster(), t: t, rand: rand.New(rand.NewPCG(seed, 0))}
	w.memory = memory{lastMachine: map[string]string{}, judged: map[string]bool{}}
	w.draw("retain 0")
	w.join("m1")
	return w
}

// Helper implements looptest.TB.
func (w *world) Helper() { w.t.Helper() }

// Fatalf implements looptest.TB.
func (w *world) Fatalf(format string, args ...any) {
	w.t.Helper()
	w.t.Fatalf("%s\n\nevents:\n%s\nstate:\n%s", fmt.Sprintf(format, args...), &w.log, w.Text())
}

func (w *world) draw(format string, args ...any) {
	line := fmt.Sprintf(format, args...)
	fmt.Fprintln(&w.log, line)
	w.Draw(w, line)
}

func (w *world) newID(prefix string) string {
	w.created++
	return prefix + "-" + strconv.Itoa(w.created)
}

// pick returns a random element, or the zero value if there is none.
func pick[T any](w *world, list []T) (chosen T) {
	if len(list) > 0 {
		chosen = list[w.rand.IntN(len(list))]
	}
	return chosen
}

func (w *world) nodes() []*api.Node {
	return slices.SortedFunc(w.Store.Read().Nodes.All(), func(a, b *api.Node) int { return strings.Compare(a.Id, b.Id) })
}

func (w *world) services() []*api.Service {
	return slices.SortedFunc(w.Store.Read().Services.All(), func(a, b *api.Service) int { return strings.Compare(a.Id, b.Id) })
}

func (w *world) step() {
	events := []func(){
		w.create, w.create, w.update, w.update, w.crash, w.crash, w.stopAndStart, w.remove,
		w.addMachine, w.fail, w.restart, w.restart, w.joinAgain, w.drain, w.activate, w.activate, w.removeNode,
		w.giveUpData, w.elect, w.takeBackup, w.restore, w.rest,
	}
	pick(w, events)()
	w.settle()
	for range w.rand.IntN(4) {
		w.runEngines()
		w.Wait(3 * time.Second)
		w.settle()
	}
}

func (w *world) settle() {
	w.Settle(w)
	w.judgeAssignments()
	w.noteRunning()
}

// runEngines advances the tasks on the nodes that are connected.
func (w *world) runEngines() {
	for _, t := range w.Tasks() {
		n, _ := w.Store.Read().Nodes.Get(t.NodeId)
		reached := t.GetStatus().GetState()
		switch {
		case n.GetStatus().GetState() != api.NodeStatus_READY || reached < api.TaskState_ASSIGNED || model.Terminal(reached):
		case !model.Wanted(t.DesiredState):
			w.Report(w, t.Id, api.TaskState_SHUTDOWN)
		case reached < t.DesiredState:
			w.Report(w, t.Id, t.DesiredState)
		}
	}
}

// rest works until nothing changes any more, even if time passes.
func (w *world) rest() {
	fmt.Fprintln(&w.log, "# rest")
	for idle, rounds := 0, 0; idle < 2; rounds++ {
		before := w.Store.Read()
		w.runEngines()
		w.settle()
		if w.Store.Read() != before {
			idle = 0
		} else {
			idle++
			w.Wait(11 * time.Minute) // beyond the deadline of a drain
		}
		if rounds > 200 {
			w.Fatalf("the swarm does not come to rest")
		}
	}
	w.checkRunning()
}

func (w *world) create() {
	stack := pick(w, []string{"blog", "shop", "wiki"})
	if slices.ContainsFunc(w.services(), func(svc *api.Service) bool { return claims.StackOf(svc) == stack }) {
		return
	}
	options := map[string]string{"web": "update.order=start-first", "worker": "", "replicated": "replicas=2"}
	if stack != "blog" {
		options["db"] = "local-data=hold local=" + stack
	}
	if stack != "shop" {
		options["host"] = pick(w, []string{"bind=/var/log", "gateway"})
	}
	_, isKnown := w.lastMachine[stack+"_web"]
	names := slices.Sorted(maps.Keys(options))
	w.rand.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	if _, hasData := options["db"]; hasData && isKnown { // a deploy tells the scheduler of all its services at once
		names = slices.Insert(slices.DeleteFunc(names, func(name string) bool { return name == "db" }), 0, "db")
	}
	w.rest()
	for _, name := range names {
		w.draw("service %s name=%s_%s stack=%[2]s compose=true delay=1s update.monitor=1s update.failure=continue %[4]s",
			w.newID(name), stack, name, options[name])
		w.settle()
	}
	if !isKnown {
		w.rest()
		w.checkNewProject(stack)
	}
}

func (w *world) update() {
	if svc := pick(w, w.services()); svc != nil {
		w.draw("service %s secret=%s", svc.Id, w.newSecret())
	}
}

func (w *world) newSecret() string {
	name := w.newID("secret")
	w.draw("secret %s", name)
	return name
}

func (w *world) crash() {
	t := pick(w, w.Tasks())
	n, _ := w.Store.Read().Nodes.Get(t.GetNodeId())
	if t.GetStatus().GetState() == api.TaskState_RUNNING && !model.NodeLost(n) {
		w.draw("task %s FAILED", t.Id)
	}
}

// stopAndStart ends every task of a project, and lets a machine join before it starts again.
func (w *world) stopAndStart() {
	stack := claims.StackOf(pick(w, w.services()))
	fmt.Fprintln(&w.log, "# stop and start", stack)
	for _, stopped := range []bool{true, false} {
		for _, svc := range w.services() {
			if claims.StackOf(svc) == stack {
				w.Do(w, func(tx *store.Tx) error {
					next := model.Shallow(svc)
					next.Spec = state.WithStackStopped(svc.Spec, stopped)
					return tx.Update(next)
				})
			}
		}
		w.rest()
		w.addMachine()
	}
}

func (w *world) remove() {
	stack := claims.StackOf(pick(w, w.services()))
	for _, svc := range w.services() {
		if claims.StackOf(svc) == stack {
			w.draw("remove service %s", svc.Id)
		}
	}
}

func (w *world) join(name string) {
	w.draw("node %s host=%s addr=10.0.0.%s", w.newID(name), name, name[1:])
}

func (w *world) addMachine() {
	if len(w.nodes()) < maxMachines {
		w.created++
		w.join("m" + strconv.Itoa(w.created))
	}
}

func (w *world) setState(n *api.Node, status string) {
	w.draw("node %s state=%s addr=%s", n.Id, status, n.Status.Addr)
}

func (w *world) fail() {
	if n := pick(w, w.nodes()); n != nil {
		w.setState(n, "down")
	}
}

// restart brings a machine back. Its containers have ended, unless it was only cut off.
func (w *world) restart() {
	n := pick(w, w.nodes())
	if n == nil || w.nodeOf(state.NodeName(n)) != n {
		return
	}
	if !model.NodeLost(n) {
		w.setState(n, "disconnected")
	}
	if w.rand.IntN(2) == 0 {
		for _, t := range w.Tasks() {
			if t.NodeId == n.Id && t.GetStatus().GetState() == api.TaskState_RUNNING {
				w.Report(w, t.Id, api.TaskState_FAILED)
			}
		}
	}
	w.settle()
	w.Wait(5 * time.Second)
	w.settle()
	w.setState(n, "ready")
}

func (w *world) joinAgain() {
	if n := pick(w, w.nodes()); n != nil && model.NodeLost(w.nodeOf(state.NodeName(n))) {
		w.join(state.NodeName(n))
	}
}

func (w *world) drain() {
	if n := pick(w, w.nodes()); n != nil {
		w.draw("node %s availability=drain", n.Id)
	}
}

func (w *world) activate() {
	if n := pick(w, w.nodes()); n != nil {
		w.draw("node %s availability=active", n.Id)
	}
}

func (w *world) removeNode() {
	if n := pick(w, w.nodes()); n != nil && model.NodeLost(n) {
		w.draw("remove node %s", n.Id)
	}
}

// giveUpData releases the claims on a machine that is lost. As after a restore of that data, they go to another machine.
func (w *world) giveUpData() {
	for _, c := range claims.List(w.Store.Read()) {
		if model.NodeLost(w.nodeOf(c.Hostname)) && !claims.InUse(c) {
			fmt.Fprintln(&w.log, "# release", c.Volume)
			w.Do(w, func(tx *store.Tx) error { return placement.Release(tx, []*skep.VolumeClaim{c}) })
		}
	}
}

// elect changes the leader. The nodes reconnect one by one, while a task crashes.
func (w *world) elect() {
	connected := slices.DeleteFunc(w.nodes(), model.NodeLost)
	for _, n := range connected {
		w.setState(n, "unknown")
	}
	w.draw("lead")
	w.rand.Shuffle(len(connected), func(i, j int) { connected[i], connected[j] = connected[j], connected[i] })
	for _, n := range connected {
		w.settle()
		w.crash()
		w.settle()
		w.setState(n, "ready")
	}
}

func (w *world) takeBackup() {
	fmt.Fprintln(&w.log, "# backup", len(w.backups))
	w.backups = append(w.backups, backup{w.Store.Read(), w.memory.clone()})
}

func (w *world) restore() {
	if len(w.backups) == 0 {
		return
	}
	i := w.rand.IntN(len(w.backups))
	fmt.Fprintln(&w.log, "# restore", i)
	restored, err := claims.SwarmRestored(w.backups[i].state, w.Now())
	var file bytes.Buffer
	if err == nil {
		_, err = restored.WriteTo(&file)
	}
	if w.Store.Follow(); err == nil {
		err = w.Store.Restore(&file)
	}
	if err != nil {
		w.Fatalf("%v", err)
	}
	w.Lead()
	w.memory = w.backups[i].clone()
	w.elect()
}
