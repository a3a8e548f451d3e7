package sim

import (
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// sharedVolume is the local volume that several services mount. The others are named after their service.
const sharedVolume = "shared"

// dataSlot is a slot of a replicated service with a local volume.
type dataSlot struct {
	service string
	slot    uint64
	volume  string
}

// dataSlotOf returns false unless t is a replica with a local volume.
func dataSlotOf(s *store.Snapshot, t *api.Task) (dataSlot, bool) {
	svc, _ := s.Services.Get(t.GetServiceId())
	for _, m := range t.GetSpec().GetContainer().GetMounts() {
		if m.GetType() == api.Mount_VOLUME && svc.GetSpec().GetReplicated() != nil {
			return dataSlot{t.GetServiceId(), t.GetSlot(), m.GetSource()}, true
		}
	}
	return dataSlot{}, false
}

// someLocalData returns the options that give some new services a local volume.
func (w *world) someLocalData(service string) string {
	volume := pick(w, "", "", "", "", service, sharedVolume)
	if volume == "" {
		return ""
	}
	return " local=" + volume + pick(w, "", " local-data=hold")
}

// releaseClaims releases the claims to the volume of a service on a node.
func (w *world) releaseClaims(node, service string) {
	s, volume := w.Store.Read(), pick(w, service, sharedVolume)
	w.exec("release %s %s", volume, node)
	for at, home := range w.homes {
		inUse := slices.ContainsFunc(slices.Collect(s.TasksInSlot(at.service, at.slot)), func(t *api.Task) bool {
			return t.GetNodeId() == node && assigned(t) && !ended(t) && !onLostNode(s, t)
		})
		if at.volume == volume && home == node && !inUse {
			delete(w.homes, at)
		}
	}
}

// checkLocalData checks that the tasks that one step assigned left their data only as their policy
// allows, and then records where the data is.
func (w *world) checkLocalData(before, after *store.Snapshot) {
	oldest := map[dataSlot]*api.Task{}
	for t := range after.Tasks.All() {
		at, local := dataSlotOf(after, t)
		if local && at.volume == sharedVolume && completed(t) {
			delete(w.homes, at) // a task that has finished its work follows the services that it shares with
		}
		if !local || !live(t) || !assigned(t) {
			continue
		}
		if oldest[at] == nil || model.ByCreation(t, oldest[at]) < 0 {
			oldest[at] = t
		}
		earlier, _ := before.Tasks.Get(t.GetId())
		home, known := w.homes[at]
		if assigned(earlier) || !known || home == t.GetNodeId() || w.placedByRebalance(after, t) {
			continue
		}
		svc, _ := after.Services.Get(t.GetServiceId())
		if state.LocalDataPolicyOf(svc.GetSpec().GetAnnotations()) == state.LocalDataHold {
			w.fail("task %s left its data on %s although its policy is hold", t.GetId(), home)
		}
		if n, _ := after.Nodes.Get(home); accepts(n, t.GetSpec()) && fitsOnceSlotIsEmpty(after, n, t) {
			w.fail("task %s left its data on %s, which can run it", t.GetId(), home)
		}
	}
	for at := range w.homes {
		svc, _ := after.Services.Get(at.service)
		if at.volume == sharedVolume && svc.GetSpec().GetReplicated().GetReplicas() == 0 {
			delete(w.homes, at) // so does a service that was removed or has no replicas
		}
	}
	for at, t := range oldest {
		if !onLostNode(after, t) {
			w.homes[at] = t.GetNodeId()
		}
	}
}

// placedByRebalance reports whether an operator moved a task of the slot of t to the node of t.
func (w *world) placedByRebalance(s *store.Snapshot, t *api.Task) bool {
	return slices.ContainsFunc(slices.Collect(s.TasksInSlot(t.GetServiceId(), t.GetSlot())), func(o *api.Task) bool {
		return w.recordOf(o).target == t.GetNodeId()
	})
}

// fitsOnceSlotIsEmpty reports whether n has room for t beside the wanted tasks of other slots.
func fitsOnceSlotIsEmpty(s *store.Snapshot, n *api.Node, t *api.Task) bool {
	free, replicas := n.GetDescription().GetResources().GetNanoCpus(), uint64(0)
	for o := range s.TasksOn(n.GetId()) {
		sibling := o.GetServiceId() == t.GetServiceId()
		if !live(o) || !assigned(o) || (sibling && o.GetSlot() == t.GetSlot()) {
			continue
		}
		if free -= cpuOf(o); sibling {
			replicas++
		}
	}
	limit := t.GetSpec().GetPlacement().GetMaxReplicas()
	return (cpuOf(t) == 0 || free >= cpuOf(t)) && (limit == 0 || replicas < limit)
}

// crowdsItsData reports whether the node of old could run the next task of its slot only in its place.
func crowdsItsData(s *store.Snapshot, svc *api.Service, old *api.Task) bool {
	spec, n := svc.GetSpec().GetTask(), nodeOf(s, old)
	if _, local := dataSlotOf(s, old); !local || !accepts(n, spec) {
		return false
	}
	replicas, limit := uint64(0), spec.GetPlacement().GetMaxReplicas()
	for t := range s.TasksOn(n.GetId()) {
		if t.GetServiceId() == svc.GetId() && !ended(t) {
			replicas++
		}
	}
	return freeCPU(s, n) < spec.GetResources().GetReservations().GetNanoCpus() || (limit > 0 && replicas >= limit)
}

// checkClaims checks that the claims agree with the simulator's record.
func (w *world) checkClaims(s *store.Snapshot) {
	claimed := map[dataSlot]string{}
	for _, c := range claims.List(s) {
		if c.GetState() != skep.VolumeClaim_LEFT_BEHIND {
			claimed[dataSlot{c.GetService(), c.GetSlot(), c.GetVolume()}] = c.GetNodeId()
		}
	}
	for at, home := range w.homes {
		if _, exists := s.Services.Get(at.service); exists && claimed[at] != home {
			w.fail("%s.%d has its data on %s, but its claim names %q", at.service, at.slot, home, claimed[at])
		}
	}
}
