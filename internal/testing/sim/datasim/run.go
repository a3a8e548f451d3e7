package datasim

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"skep/api/skep"
	"skep/internal/data/claims"
)

// Run simulates steps events, and then heals the swarm. An error has the events that led to the violation.
func Run(seed uint64, steps int) error { return run(seed, steps, events(), (*world).heal) }

func run(seed uint64, steps int, events []event, heal func(*world)) error {
	return simulate(seed, steps, func() *world { return newWorld(seed, 2+int(seed%2)) }, events, heal)
}

// simulate applies random events to the world that begin returns.
func simulate(seed uint64, steps int, begin func() *world, events []event, heal func(*world)) (err error) {
	var w *world
	defer func() {
		switch reason := recover().(type) {
		case nil:
		case violation:
			err = fmt.Errorf("seed %d: %w\n\n%s\nthen:\n%s", seed, reason.error, w.log.String(), w.Text())
		default:
			panic(fmt.Sprintf("seed %d: %v", seed, reason))
		}
	}()
	w = begin()
	var weighted []event
	for _, e := range events {
		weighted = append(weighted, slices.Repeat([]event{e}, e.weight)...)
	}
	var last string
	for range steps {
		e, m, service := pick(w, weighted...), pick(w, w.machines...), pick(w, sharedBy, sharedBy, "pair", "backup")
		fmt.Fprintf(&w.log, "%s (%s, %s)\n", e.name, m.id, service)
		e.apply(w, m, service)
		if now := w.summary(); now != last {
			last = now
			w.log.WriteString("    " + now + "\n")
		}
	}
	heal(w)
	return nil
}

// summary returns the claims, and the volumes of each machine with the latest write to them.
func (w *world) summary() string {
	var parts []string
	for _, c := range claims.List(w.Store.Read()) {
		parts = append(parts, fmt.Sprint(claims.SlotName(c), " ", c.Volume, "@", c.NodeId, " ", c.State, " ", c.Check, " ", c.Doubt))
	}
	for _, m := range w.machines {
		text := fmt.Sprintf("%s connected=%t swarmd=%t", m.id, w.connected(m), m.swarmdUp)
		for _, name := range slices.Sorted(maps.Keys(m.volumes)) {
			text += fmt.Sprintf(" %s=%d", name, slices.Max(slices.AppendSeq([]int{0}, maps.Keys(m.volumes[name].writes))))
		}
		parts = append(parts, text)
	}
	return strings.Join(parts, "; ")
}

func pick[T any](w *world, of ...T) T { return of[w.rand.IntN(len(of))] }

// event is a random action with a relative frequency.
type event struct {
	name   string
	weight int
	apply  func(w *world, m *machine, service string)
}

// volumeOf returns the volume in which a service has its data.
func volumeOf(service string) string {
	if service == "pair" {
		return "twin"
	}
	return "data"
}

func events() []event {
	return []event{
		{"work", 14, func(w *world, _ *machine, _ string) { w.work() }},
		{"quiesce", 10, func(w *world, _ *machine, _ string) { w.quiesce(); w.checkNoWrongHold() }},
		{"settle", 6, func(w *world, _ *machine, _ string) { w.settle() }},
		{"engine", 6, func(w *world, m *machine, _ string) { w.runEngine(m) }},
		{"ask", 4, func(w *world, m *machine, _ string) { w.ask(m) }},
		{"deliver", 4, func(w *world, m *machine, _ string) { w.deliver(m) }},
		{"wait", 4, func(w *world, _ *machine, _ string) { w.Wait(5 * time.Second) }},
		{"deploy", 10, func(w *world, _ *machine, service string) { w.deployRandom(service) }},
		{"remove service", 2, func(w *world, _ *machine, service string) { w.removeService(service) }},
		{"crash", 3, func(_ *world, m *machine, _ string) { crashAll(m) }},
		{"availability", 5, func(w *world, m *machine, _ string) {
			if w.connected(m) {
				w.draw("node %s availability=%s", m.id, pick(w, "active", "active", "drain"))
			}
		}},
		{"power", 4, func(w *world, m *machine, _ string) { w.power(m, w.rand.IntN(3) > 0) }},
		{"swarmd", 2, func(w *world, m *machine, _ string) { m.swarmdUp = w.rand.IntN(3) > 0; w.updateStatuses() }},
		{"delete volume", 5, func(w *world, m *machine, service string) { w.deleteVolume(m, volumeOf(service)) }},
		{"create volume", 1, func(w *world, m *machine, service string) { w.volumeOn(m, volumeOf(service)) }},
		{"join again", 2, func(w *world, m *machine, _ string) { w.join(m) }},
		{"rebuild", 1, func(w *world, m *machine, _ string) { w.rebuild(m) }},
		{"remove lost nodes", 1, func(w *world, _ *machine, _ string) { w.removeLostNodes() }},
		{"lead", 2, func(w *world, _ *machine, _ string) { w.elect() }},
		{"backup", 3, func(w *world, _ *machine, _ string) { w.takeBackup() }},
		{"restore", 2, func(w *world, _ *machine, _ string) {
			if len(w.backups) > 0 {
				w.restore(pick(w, w.backups...))
			}
		}},
		{"release", 2, func(w *world, m *machine, service string) {
			w.release(func(c *skep.VolumeClaim) bool { return c.Hostname == m.name && c.Volume == volumeOf(service) })
		}},
		{"move", 8, func(w *world, m *machine, service string) {
			_ = w.mover.start(&skep.PlanVolumeMovesRequest{Volume: volumeOf(service), To: m.id})
		}},
		{"drain with data", 1, func(w *world, m *machine, _ string) { _ = w.mover.start(&skep.PlanVolumeMovesRequest{From: m.id}) }},
		{"move work", 6, func(w *world, _ *machine, _ string) { w.settle(); w.mover.work() }},
		{"lose a reply", 1, func(w *world, _ *machine, _ string) { w.mover.loseReply = true }},
		{"fill disk", 1, func(w *world, m *machine, _ string) { m.full = w.rand.IntN(3) == 0 }},
		{"cancel move", 1, func(w *world, _ *machine, service string) { _ = w.mover.cancel(volumeOf(service)) }},
		{"discard", 2, func(w *world, m *machine, service string) { _ = w.mover.discard(volumeOf(service), m) }},
		{"confirm", 1, func(w *world, m *machine, service string) { _ = w.confirm(volumeOf(service), m) }},
	}
}

// deployRandom creates a service, or gives it another image, policy or size.
func (w *world) deployRandom(service string) {
	options := fmt.Sprint("image=", w.rand.IntN(1000))
	_, exists := w.Store.Read().Services.Named(service)
	switch {
	case service == "backup" && !exists:
		options += " mode=job:1 " + pick(w, "local=data local=dumps", "local=dumps local=data")
	case service == "backup":
	case !exists:
		options += " local=" + volumeOf(service)
		fallthrough
	default:
		replicas := pick(w, 1, 1, 1, 0)
		if service == "pair" {
			replicas = w.rand.IntN(3)
		}
		options += fmt.Sprintf(" replicas=%d local-data=%s", replicas, pick(w, "hold", "hold", "none"))
	}
	fmt.Fprintf(&w.log, "  %s\n", options)
	w.deploy(service, options)
}

func (w *world) elect() {
	w.Lead()
	clear(w.mover.effects)
	for _, m := range w.machines {
		m.answer = nil
	}
}

// removeLostNodes removes the nodes that no machine is any more.
func (w *world) removeLostNodes() {
	current := map[string]bool{}
	for _, m := range w.machines {
		current[m.id], current[m.swarmdID()] = true, true
	}
	lost := map[string]bool{}
	for n := range w.Store.Read().Nodes.All() {
		if !current[n.Id] {
			lost[n.Id] = true
		}
	}
	for _, id := range slices.Sorted(maps.Keys(lost)) {
		w.draw("remove node %s", id)
	}
}

// heal ends all faults, does what the explanations ask of the operator, and checks that everything runs.
func (w *world) heal() {
	w.log.WriteString("heal\n")
	for _, m := range w.machines {
		if m.swarmdUp = true; !m.up {
			w.power(m, true)
		}
		if !w.connected(m) {
			w.join(m)
		}
		w.draw("node %s availability=active", m.id)
	}
	w.updateStatuses()
	w.quiesce()
	w.checkNoWrongHold()
	w.release(func(c *skep.VolumeClaim) bool { return claims.StateOf(c).Contradicted() })
	w.quiesce()
	w.removeOutdatedCopies()
	w.checkAllRun()
	w.mover.checkEnded()
}

// removeOutdatedCopies deletes the copies that keep new replicas from starting.
func (w *world) removeOutdatedCopies() {
	s := w.Store.Read()
	for t := range s.Tasks.All() {
		for _, h := range claims.NewIndex(s).OutdatedFor(s, t) {
			if m := w.machineOf(h.NodeID()); t.Status.Err == claims.WhyAvoided(h) {
				maps.DeleteFunc(m.containers, func(_ string, c *container) bool {
					return !c.running && slices.Contains(c.volumes, m.volumes[h.Claim.Volume])
				})
				w.deleteVolume(m, h.Claim.Volume)
			}
		}
	}
	w.quiesce()
}
