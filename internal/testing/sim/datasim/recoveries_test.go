package datasim

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/health/healthreport"
)

// recoveries is a swarm with the project shop, whose managers are restored again and again.
type recoveries struct {
	scene
	managers []*machine
	// withoutState holds the former managers whose swarmd cannot return. They must be removed and added again.
	withoutState map[*machine]bool
}

func TestSeedsWithRecoveries(t *testing.T) {
	t.Parallel()
	for seed := *first; seed < *first+*seeds; seed++ {
		if err := runWithRecoveries(t, seed, *steps/3); err != nil {
			t.Errorf("to repeat it: go test ./internal/testing/sim/datasim -run TestSeedsWithRecoveries -first %d -seeds 1 -steps %d\n%v",
				seed, *steps, err)
		}
	}
}

// runWithRecoveries has three managers for an even seed, and one for an odd one.
func runWithRecoveries(t *testing.T, seed uint64, steps int) error {
	r := &recoveries{withoutState: map[*machine]bool{}}
	begin := func() *world {
		w := newWorld(seed, 3)
		w.losesNothing = true
		r.scene, r.managers = scene{world: w, t: t, a: w.machines[0], b: w.machines[1]}, w.machines
		if seed%2 == 1 {
			r.managers = w.machines[:1]
		}
		w.quiesce()
		w.takeBackup()
		r.deployShop()
		w.quiesce()
		w.takeBackup()
		return w
	}
	return simulate(seed, steps, begin, r.events(), func(*world) { r.heal() })
}

func (r *recoveries) events() []event {
	on := func(do func(*machine)) func(*world, *machine, string) {
		return func(_ *world, m *machine, _ string) {
			do(m)
			r.followAdviceToDiscard()
		}
	}
	return []event{
		{"work", 4, on(func(*machine) { r.work() })},
		{"quiesce", 6, on(func(*machine) { r.quiesce() })},
		{"move", 8, on(func(m *machine) { _ = r.moveShopTo(m); r.quiesce() })},
		{"begin to move", 2, on(r.beginMove)},
		{"crash", 2, on(crashAll)},
		{"backup", 5, on(r.backUp)},
		{"restore", 3, on(func(*machine) { r.restoreOn(pick(r.world, r.managers...), pick(r.world, r.backups...)) })},
		{"start swarmd", 4, on(r.startSwarmd)},
		{"remove node", 2, on(r.removeUnlessSought)},
		{"add again", 5, on(r.addAgain)},
		{"power", 2, on(r.switchPower)},
		{"deploy again", 3, on(func(*machine) { r.deployShop() })},
		{"discard", 2, on(r.discardWithoutAsking)},
		{"lead", 1, on(func(*machine) { r.elect() })},
	}
}

// deployShop deploys the project if the swarm lacks it. Only the machines can point to the data of a project that the swarm
// does not know, so their engines must be connected, and stay so until it has claims: see [recoveries.seeksData].
func (r *recoveries) deployShop() {
	_, exists := r.Store.Read().Services.Named("shop_db")
	isAway := func(m *machine) bool { return !r.connected(m) }
	if exists || slices.ContainsFunc(r.machines, isAway) {
		return
	}
	r.addToShop("db", 1, claims.Bind(dataFolder))
	r.addToShop("cache", 1, &api.Mount{Type: api.Mount_VOLUME, Source: "data"})
}

// seeksData reports whether the swarm has the project, and lacks a claim to some of its data.
func (r *recoveries) seeksData() bool {
	s := r.Store.Read()
	_, exists := s.Services.Named("shop_db")
	placing := slices.DeleteFunc(claims.List(s), func(c *skep.VolumeClaim) bool { return !claims.StateOf(c).Places() })
	return exists && len(placing) < 2
}

// beginMove leaves a move in any phase.
func (r *recoveries) beginMove(to *machine) {
	_ = r.moveShopTo(to)
	for range r.rand.IntN(12) {
		r.work()
	}
}

// switchPower lets a move end first. A source that fails before it has marked its copy leaves no trace of the move.
func (r *recoveries) switchPower(m *machine) {
	r.quiesce()
	if !r.seeksData() {
		r.power(m, !m.up)
	}
}

func (r *recoveries) backUp(*machine) {
	if !r.seeksData() {
		r.takeBackup()
	}
}

// restoreOn stops every swarmd, and restores the manager on one machine. The engines keep running.
func (r *recoveries) restoreOn(manager *machine, b backup) {
	r.Wait(time.Second)
	for _, m := range r.machines {
		m.swarmdUp = m == manager
		r.withoutState[m] = m != manager && (r.withoutState[m] || slices.Contains(r.managers, m))
	}
	manager.up = true
	r.restore(b)
}

func (r *recoveries) startSwarmd(m *machine) {
	if !r.withoutState[m] {
		m.swarmdUp = true
		r.updateStatuses()
	}
}

func (r *recoveries) removeUnlessSought(m *machine) {
	if !r.seeksData() {
		r.removeSilent(m)
	}
}

// removeSilent removes the node of a machine whose swarmd does not report.
func (r *recoveries) removeSilent(m *machine) {
	if _, isMember := r.Store.Read().Nodes.Get(m.id); !isMember || m.swarmdUp {
		return
	}
	r.draw("remove node %s", m.id)
	r.draw("remove node %s", m.swarmdID())
	r.withoutState[m] = true
}

// addAgain makes a machine that cannot return by itself leave the swarm, and adds it as a new node.
func (r *recoveries) addAgain(m *machine) {
	r.removeSilent(m)
	if _, isMember := r.Store.Read().Nodes.Get(m.id); isMember {
		return
	}
	r.join(m)
	r.removeLostNodes()
	r.withoutState[m] = false
}

func (r *recoveries) named(hostname string) *machine {
	return r.machines[slices.IndexFunc(r.machines, func(m *machine) bool { return m.name == hostname })]
}

// onlyWrites returns the writes in the copy of some data on m that no other machine has.
func (r *recoveries) onlyWrites(m *machine, name string) []int {
	if m.volumes[name] == nil {
		return nil
	}
	isElsewhere := func(write int) bool {
		return slices.ContainsFunc(r.machines, func(other *machine) bool {
			return other != m && other.volumes[name] != nil && other.volumes[name].writes[write]
		})
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(m.volumes[name].writes)), isElsewhere)
}

func (r *recoveries) discardWithoutAsking(m *machine) {
	unique := r.onlyWrites(m, "data")
	if err := r.mover.discard("data", m); err == nil && len(unique) > 0 {
		r.Fatalf("a discard on %s has deleted the writes %v without asking", m.id, unique)
	}
}

var outdatedCopy = regexp.MustCompile(`^node (\w+) has an outdated copy of (?:volume|bind mount) (\S+)$`)

// followAdviceToDiscard checks the copies that health says are only taking up space.
func (r *recoveries) followAdviceToDiscard() {
	for _, p := range healthreport.Evaluate(healthreport.Facts{Now: r.Now(), Snapshot: r.Store.Read()}).GetProblems() {
		if !strings.HasPrefix(p.Next, "to free the space") {
			continue
		}
		named := outdatedCopy.FindStringSubmatch(p.What)
		if named == nil {
			r.Fatalf("health advises deleting something that the check cannot name: %v", p)
		}
		if unique := r.onlyWrites(r.named(named[1]), named[2]); len(unique) > 0 {
			r.Fatalf("health advises deleting the writes %v: %v", unique, p)
		}
	}
}

// heal brings every machine back, and confirms what health asks the operator to check: a folder that was never moved, or
// one of two copies that may be current. The checks of each start show whether that copy has every write.
func (r *recoveries) heal() {
	r.log.WriteString("heal\n")
	for _, m := range r.machines {
		r.power(m, true)
		r.startSwarmd(m)
		r.addAgain(m)
	}
	if r.quiesce(); r.seeksData() { // it is pinned to the node that its machine was before
		r.removeService("shop_db")
		r.removeService("shop_cache")
		r.quiesce()
	}
	r.deployShop()
	r.quiesce()
	for _, c := range claims.List(r.Store.Read()) {
		if st := claims.StateOf(c); st == claims.Ambiguous || st == claims.Unconfirmed {
			r.must(r.confirm(c.Volume, r.named(c.Hostname)))
		}
	}
	r.quiesce()
	fmt.Fprintf(&r.log, "    %s\n", r.summary())
	r.followAdviceToDiscard()
	r.checkAllRun()
}

func TestRecoverySeedsThatFoundFaults(t *testing.T) {
	t.Parallel()
	for name, seed := range map[string]uint64{
		"a pin follows its folder to a machine that was added again":      4,
		"a folder without a claim waits for the reports of new machines":  146,
		"a copy that was used in doubt can still turn out to be outdated": 307,
	} {
		if err := runWithRecoveries(t, seed, 50); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
