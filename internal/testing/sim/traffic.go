package sim

import (
	"fmt"
	"slices"
	"time"

	"skep/api"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// stopDelayOf returns the stop delay that the labels of spec ask for.
func stopDelayOf(spec *api.ServiceSpec) time.Duration {
	labels := spec.GetAnnotations().GetLabels()
	if delay, err := time.ParseDuration(labels[state.StopDelayLabel]); err == nil {
		return delay
	}
	if labels["traefik.enable"] == "true" {
		return 20 * time.Second
	}
	return 0
}

// setStopDelay changes the stop delay of a service, by Traefik's label or by Skep's.
func (w *world) setStopDelay(service string) {
	w.update(service, pick(w, "traefik=true", "traefik=true", "stop-delay=5s", "stop-delay=30s", "stop-delay=0"))
}

// setPorts gives a service between none and two ingress ports. Port 8080 changes its target and its name,
// and moves between services.
func (w *world) setPorts(service string) {
	if w.large { // a second set of tasks on every node is slow to simulate
		return
	}
	ports := pick(w, "", " port=ingress:0", " port=ingress:0 port=ingress:0")
	if w.rand.IntN(4) > 0 && w.mayPublish(service, 8080) {
		ports = pick(w, "", "", " port=ingress:0") + " port=ingress:8080:" + pick(w, "80", "81", "82", "80@http")
	}
	w.update(service, "port=none"+ports)
}

// mayPublish reports whether no other service has a port, or could get it back by a rollback.
func (w *world) mayPublish(service string, number uint32) bool {
	for svc := range w.Store.Read().Services.All() {
		ports := slices.Concat(svc.GetEndpoint().GetPorts(), svc.GetSpec().GetEndpoint().GetPorts(),
			svc.GetPreviousSpec().GetEndpoint().GetPorts())
		if svc.GetId() != service && slices.ContainsFunc(ports, func(p *api.PortConfig) bool { return p.GetPublishedPort() == number }) {
			return false
		}
	}
	return true
}

// stopDelaySlack returns the most by which stop delays can extend a drain's deadline.
func stopDelaySlack(s *store.Snapshot, deadline time.Duration) (slack time.Duration) {
	if deadline != model.DefaultMoveDeadline {
		return 0
	}
	for t := range s.Tasks.All() {
		if svc, ok := s.Services.Get(t.GetServiceId()); ok && runs(t) {
			slack += max(stopDelayOf(svc.GetSpec()), stopDelayOf(svc.GetPreviousSpec()))
		}
	}
	return slack
}

// dueDelay returns how long the unwanted task t has to keep running, or 0 if it has to stop at once.
func (w *world) dueDelay(s *store.Snapshot, t *api.Task) time.Duration {
	svc, exists := s.Services.Get(t.GetServiceId())
	if !exists {
		return 0
	}
	delay, forced := stopDelayOf(w.specOf(svc)), w.recordOf(t).forced && drained(nodeOf(s, t))
	if delay == 0 || model.Job(svc.GetSpec()) || onLostNode(s, t) || forced {
		return 0
	}
	serves := func(o *api.Task) bool { return o.GetId() != t.GetId() && live(o) && runs(o) && !onLostNode(s, o) }
	scaledToZero := svc.GetSpec().GetReplicated() != nil && svc.GetSpec().GetReplicated().GetReplicas() == 0
	if scaledToZero || slices.ContainsFunc(slices.Collect(s.TasksOf(svc.GetId())), serves) {
		return delay
	}
	return 0
}

// checkStopDelay checks that a step of the loops did not tell the node of t too early to stop it.
func (w *world) checkStopDelay(before, after *store.Snapshot, t *api.Task) {
	old, _ := before.Tasks.Get(t.GetId())
	if old == t || !runs(old) || wanted(t) || !model.Wanted(state.DesiredOnNode(old)) {
		return
	}
	record := w.recordOf(t)
	if wanted(old) {
		record.unwantedAt, record.latestUnwantedAt = w.Now(), w.Now().Add(time.Millisecond)
		if svc, _ := before.Services.Get(t.GetServiceId()); unfit(before, svc, old) {
			return
		}
	}
	due := min(w.dueDelay(before, t), w.dueDelay(after, t))
	waited := w.Now().Sub(record.unwantedAt)
	told := !model.Wanted(state.DesiredOnNode(t))
	if told && waited < due-time.Millisecond {
		w.fail("task %s was stopped %s after it left the API, but its stop delay is %s", t.GetId(), waited, due)
	}
}

// checkNoneLingers checks that the node of an unwanted task has been told, unless a stop delay is running.
func (w *world) checkNoneLingers(s *store.Snapshot) {
	for t := range s.Tasks.All() {
		if wanted(t) || !model.Wanted(state.DesiredOnNode(t)) {
			continue
		}
		if due := w.dueDelay(s, t); due == 0 || w.Now().Sub(w.recordOf(t).latestUnwantedAt) >= due {
			w.fail("the node of task %s has not been told to stop it, but its stop delay is %s", t.GetId(), due)
		}
	}
}

// checkIngress checks what the routing mesh needs: the live tasks of a service share a virtual IP if and
// only if they have the same ports, and nothing else has that address.
func (w *world) checkIngress(holder map[string]string) {
	ips, lists := map[string]string{}, map[string]string{}
	for t := range w.Store.Read().Tasks.All() {
		ports := t.GetEndpoint().GetPorts()
		if ended(t) || !assigned(t) || len(ports) == 0 {
			continue
		}
		ingress, list := t.GetEndpoint().GetVirtualIps()[0], t.GetServiceId()
		ip := ingress.GetAddr() + " on " + ingress.GetNetworkId()
		for _, p := range ports {
			list += fmt.Sprintf(" %d:%d", p.GetPublishedPort(), p.GetTargetPort())
		}
		switch {
		case holder[ip] != "" && holder[ip] != t.GetServiceId():
			w.fail("%s has %s, the virtual IP of task %s", holder[ip], ip, t.GetId())
		case lists[ip] != "" && lists[ip] != list:
			w.fail("the ports of %s and %s share %s", lists[ip], list, ip)
		case ips[list] != "" && ips[list] != ip:
			w.fail("the ports of %s have both %s and %s", list, ips[list], ip)
		}
		ips[list], lists[ip] = ip, list
	}
}
