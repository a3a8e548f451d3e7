package datasim

import (
	"slices"
	"time"

	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/store/collection"
)

// RunWithBackups is [Run] for a swarm that backs up and restores its volumes.
func RunWithBackups(seed uint64, steps int) error {
	return run(seed, steps, backupEvents(), (*world).healRestores)
}

func backupEvents() []event {
	named := func(w *world, m *machine, service string) *skep.PlanVolumeRestoresRequest {
		return &skep.PlanVolumeRestoresRequest{Name: volumeOf(service), To: pick(w, "", m.id)}
	}
	// The events after which fewer checks apply become rarer.
	all := slices.DeleteFunc(events(), func(e event) bool { return e.name == "quiesce" || e.name == "backup" })
	for i, e := range all {
		if !slices.Contains([]string{"restore", "release", "confirm", "move"}, e.name) {
			all[i].weight *= 2
		}
	}
	return append(all, []event{
		{"quiesce", 16, func(w *world, _ *machine, _ string) {
			if w.quiesce(); !w.restoring() {
				w.checkNoWrongHold()
			}
		}},
		{"save", 20, func(w *world, _ *machine, _ string) { w.restorer.saveAll() }},
		{"restore volume", 16, func(w *world, m *machine, service string) { w.restorer.start(named(w, m, service)) }},
		{"restore snapshot", 3, func(w *world, m *machine, service string) {
			if r := named(w, m, service); len(w.restorer.snapshots) > 0 {
				snapshot := pick(w, w.restorer.snapshots...)
				r.Name, r.Snapshot = snapshot.Name, snapshot.Id
				w.restorer.start(r)
			}
		}},
		{"restore beside", 1, func(w *world, m *machine, service string) {
			r := named(w, m, service)
			r.As = "copy"
			w.restorer.start(r)
		}},
		{"restore all", 8, func(w *world, _ *machine, _ string) { w.restorer.start(&skep.PlanVolumeRestoresRequest{}) }},
		{"cancel restore", 2, func(w *world, _ *machine, service string) { _ = w.restorer.cancel(volumeOf(service)) }},
		{"lose all machines", 1, func(w *world, _ *machine, _ string) {
			if len(w.backups) > 0 {
				w.loseAllMachines(w.backups[len(w.backups)-1], pick(w, true, false))
			}
		}},
	}...)
}

func (w *world) restoring() bool {
	return slices.ContainsFunc(collection.VolumeRestores().All(w.Store.Read()), func(r *skep.VolumeRestore) bool {
		return r.Phase != skep.VolumeRestore_ENDED
	})
}

// awaitRestores lets the restores reach the limits of their phases.
func (w *world) awaitRestores() {
	w.quiesce()
	for i := 0; i < 3 && w.restoring(); i++ {
		w.Wait(10 * time.Minute)
		w.quiesce()
	}
	w.restorer.checkEnded()
}

// healRestores restores what is lost, gives up the claims on machines that are gone, and then heals the swarm.
func (w *world) healRestores() {
	w.log.WriteString("heal the restores\n")
	for _, m := range w.machines {
		m.swarmdUp, m.full = true, false
		if w.power(m, true); !w.connected(m) {
			w.join(m)
		}
		w.draw("node %s availability=active", m.id)
	}
	w.removeLostNodes()
	w.awaitRestores()
	w.restorer.start(&skep.PlanVolumeRestoresRequest{})
	w.awaitRestores()
	s := w.Store.Read()
	w.release(func(c *skep.VolumeClaim) bool {
		return !claims.StateOf(c).Left() && claims.NewIndex(s).CopyOf(s, c).Node == nil
	})
	w.heal()
}
