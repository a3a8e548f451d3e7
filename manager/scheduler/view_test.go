package scheduler

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"skep/api"
	"skep/model"
	"skep/store"
	"skep/store/storetest"

	"pgregory.net/rapid"
)

func TestViewMatchesRebuild(t *testing.T) {
	t.Parallel()
	storetest.CheckView(t, func() store.View { return &view{} })
}

// Equal compares nodes, services, pending tasks and the pools present in both views. It ignores
// other caches and the failure history.
func (v *view) Equal(o store.View) bool {
	return v.String() == o.(*view).String() && v.poolsRight()
}

// String formats the view for failure messages.
func (v *view) String() string {
	var b strings.Builder
	for _, id := range slices.Sorted(maps.Keys(v.byID)) {
		n := v.byID[id]
		room := n.Room
		room.Partner = nil // an address
		fmt.Fprintf(&b, "node %s version %d holds %d active %d room %v pinned %v\n", id,
			n.object.GetMeta().GetVersion().GetIndex(), n.held, n.active, room, sorted(n.pinned))
	}
	for _, id := range slices.Sorted(maps.Keys(v.services)) {
		for _, node := range slices.Sorted(maps.Keys(v.byID)) {
			if c := v.services[id].on(v.byID[node]); c != 0 {
				fmt.Fprintf(&b, "service %s has %d on %s\n", id, c, node)
			}
		}
	}
	var groups []string
	for k, g := range v.groups {
		groups = append(groups, fmt.Sprintf("group %v of %s: %v\n", k, g.class.key, sorted(g.tasks)))
	}
	fmt.Fprintf(&b, "services that pack: %v\n", slices.Sorted(maps.Keys(v.binpack)))
	slices.Sort(groups)
	b.WriteString(strings.Join(groups, ""))
	for _, k := range slices.Sorted(maps.Keys(v.classes)) {
		c := v.classes[k]
		fmt.Fprintf(&b, "class %s: %d tasks, %d groups, silent %v\n", k, c.tasks, c.groups.Len(), sorted(c.unexplained))
	}
	b.WriteString(v.volumes.String())
	return b.String()
}

func sorted(q queue) []string {
	ids := q.all(q.len())
	slices.Sort(ids)
	return ids
}

// poolsRight reports whether every pool contains the expected nodes.
func (v *view) poolsRight() bool {
	for _, p := range v.pools {
		size := 0
		for _, n := range v.nodes {
			if n == nil {
				continue
			}
			if p.has(n) != (n.object != nil && p.req.eligible(n.object)) || p.has(n) != slices.Contains(n.pools, p) {
				return false
			}
			if p.has(n) {
				size++
			}
		}
		if size != p.size {
			return false
		}
	}
	return true
}

// After any sequence of node changes, the top-ranked node is the best one that fits. With a spread
// preference, it is in the zone with the fewest tasks of the service.
func TestRankingReturnsBestNode(t *testing.T) {
	t.Parallel()
	zones := model.Levels(&api.Placement{Preferences: []*api.PlacementPreference{spreadOver("zone")}})
	rapid.Check(t, func(t *rapid.T) {
		s := store.NewLocal(store.Config{})
		v := &view{}
		v.Build(s.Read())
		d := requirementsOf(&api.Task{ServiceId: "service1", Spec: &api.TaskSpec{Resources: &api.ResourceRequirements{
			Reservations: &api.Resources{NanoCpus: 1e9}}, Placement: &api.Placement{Constraints: []string{"node.labels.zone!=c"}}}})
		p := v.pool(d)
		p.classes++
		c := &class{key: "class", req: d, pool: p}
		v.poolRanking(p, order{})
		v.poolRanking(p, order{binpack: true})
		v.groupRanking(c, groupKey{service: "service1"}, order{})
		v.groupRanking(c, groupKey{service: "service1"}, order{levels: zones})
		v.groupRanking(c, groupKey{service: "service2"}, order{levels: zones, binpack: true})
		for range rapid.IntRange(1, 40).Draw(t, "steps") {
			if _, err := s.Propose(func(tx *store.Tx) error {
				storetest.AnyWrite(t, tx)
				for _, c := range tx.Writes() {
					v.Apply(c)
				}
				return nil
			}); err != nil {
				t.Fatal(err)
			}
			for _, b := range v.rankings {
				if rapid.Bool().Draw(t, "later") {
					continue
				}
				b.refresh(v)
				if got, want := b.first(v), v.bestBySearch(b); got != want {
					t.Fatalf("first is %+v, want %+v", got, want)
				}
				count := 0
				b.scan(v, len(v.nodes), func(*node) bool { count++; return false })
				if count != len(b.branches[0].entries) {
					t.Fatalf("a scan saw %d of %d nodes", count, len(b.branches[0].entries))
				}
			}
		}
	})
}

// bestBySearch finds the best node by brute force.
func (v *view) bestBySearch(b *ranking) *node {
	inZone := map[string]int32{}
	zone := func(n *node) string { return n.object.GetSpec().GetAnnotations().GetLabels()["zone"] }
	for _, n := range v.nodes {
		if n != nil && n.object != nil && len(b.order.levels) > 0 {
			inZone[zone(n)] += v.services[b.group.service].on(n)
		}
	}
	var best *node
	var first entry
	for _, n := range v.nodes {
		if n == nil || !v.belongs(b, n) {
			continue
		}
		e := v.entryOf(b, n, v.services[b.group.service].on(n))
		e.tasks = inZone[zone(n)]
		if best == nil || v.compare(&e, &first) < 0 {
			best, first = n, e
		}
	}
	return best
}

// A small service is placed equally well without its own node ranking.
func TestPoolScanMatchesGroupRanking(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		v := &view{}
		v.Build(store.NewLocal(store.Config{}).Read())
		placement := &api.Placement{}
		if rapid.Bool().Draw(t, "spread") {
			placement.Preferences = []*api.PlacementPreference{spreadOver("zone"), spreadOver("rack")}
		}
		v.binpack["web"] = rapid.Bool().Draw(t, "packs")
		pos := func(id, service, node string) *api.Task {
			return &api.Task{Id: id, ServiceId: service, NodeId: node, SpecVersion: &api.Version{Index: 1}, Spec: &api.TaskSpec{Placement: placement},
				Status: &api.TaskStatus{State: api.TaskState_ASSIGNED}, DesiredState: api.TaskState_RUNNING}
		}
		for i := range 5 * scanLimit {
			id, label := fmt.Sprintf("n%03d", i), func(name string) string { return fmt.Sprint(rapid.IntRange(0, 2).Draw(t, name)) }
			v.applyNode(nil, &api.Node{Id: id, Status: &api.NodeStatus{State: api.NodeStatus_READY},
				Spec: &api.NodeSpec{Annotations: &api.Annotations{Labels: map[string]string{"zone": label("zone"), "rack": label("rack")}}}})
			for k := range rapid.IntRange(0, 2).Draw(t, "others") {
				v.applyTask(nil, pos(fmt.Sprint("other", i, k), "other", id))
			}
		}
		for i := range 5 {
			task := pos(fmt.Sprint("t", i), "web", "")
			task.Status = &api.TaskStatus{State: api.TaskState_PENDING}
			v.applyTask(nil, task)
			g := v.groups[groupOf(task)]
			got := v.pick(g.class, g)
			want := v.groupRanking(g.class, g.key, order{levels: g.levels, binpack: v.binpack["web"]}).first(v)
			if got != want {
				t.Fatalf("task %d goes to %s, want %s", i, got.id, want.id)
			}
			v.rankings = nil
			v.applyTask(task, pos(task.Id, "web", got.id))
		}
	})
}

// State for unused label values is dropped, so it cannot grow without bound.
func TestALayoutDoesNotGrowWithLabelsThatChange(t *testing.T) {
	t.Parallel()
	v := &view{}
	v.Build(store.NewLocal(store.Config{}).Read())
	zones := model.Levels(&api.Placement{Preferences: []*api.PlacementPreference{spreadOver("zone")}})
	for i := range 1000 {
		v.layoutOf(zones)
		v.applyNode(nil, &api.Node{Id: "n", Spec: &api.NodeSpec{Annotations: &api.Annotations{Labels: map[string]string{"zone": fmt.Sprint(i)}}}})
		for _, l := range v.layouts {
			if len(l.parent) > 4 {
				t.Fatalf("after %d values there are %d branches for one node", i+1, len(l.parent))
			}
		}
	}
}
