package ingress

import (
	"fmt"
	"iter"
	"slices"
	"strings"

	"skep/api"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// Port is a port of the routing mesh.
type Port struct {
	Number   uint32
	Protocol api.PortConfig_Protocol
}

// String returns a text such as "8080/tcp".
func (p Port) String() string {
	return fmt.Sprintf("%d/%s", p.Number, strings.ToLower(p.Protocol.String()))
}

// PortOf returns the port that an entry publishes.
func PortOf(e state.PortEntry) Port { return Port{e.Published, e.Protocol} }

// Entries returns the ingress entries of ports, in order.
func Entries(ports []*api.PortConfig) []state.PortEntry {
	var entries []state.PortEntry
	for _, c := range ports {
		if c.GetPublishMode() == api.PortConfig_INGRESS {
			entries = append(entries, state.PortEntry{
				Published: c.GetPublishedPort(), Target: c.GetTargetPort(), Protocol: c.GetProtocol(), Name: c.GetName(),
			})
		}
	}
	return entries
}

// Extended reports whether t has more than one entry for a port.
func Extended(t *api.Task) bool {
	ports := t.GetEndpoint().GetPorts()
	if len(ports) < 2 {
		return false
	}
	seen := map[Port]bool{}
	for _, e := range Entries(ports) {
		if seen[PortOf(e)] {
			return true
		}
		seen[PortOf(e)] = true
	}
	return false
}

// Started reports whether the state of t shows that its node began to start it, so that the engines may
// have counted its entries. A task that was shut down has passed through an earlier state that showed it.
func Started(t *api.Task) bool {
	switch t.GetStatus().GetState() {
	case api.TaskState_STARTING, api.TaskState_RUNNING, api.TaskState_COMPLETE, api.TaskState_FAILED:
		return true
	}
	return false
}

func live(t *api.Task) bool {
	return model.Wanted(t.GetDesiredState()) && !model.Terminal(t.GetStatus().GetState())
}

// known returns the entries of t and those that it is marked as lacking.
func known(t *api.Task) []state.PortEntry {
	return append(Entries(t.GetEndpoint().GetPorts()), state.MissedPorts(t)...)
}

// Missed yields the live tasks that have to be replaced because of their entries, unless they are marked accordingly.
// It gives the new value for [state.SetMissedPorts].
func Missed(s *store.Snapshot) iter.Seq2[*api.Task, []state.PortEntry] {
	engines := EnginesOf(s)
	if engines.ListEarlierTargets() {
		return lacking(s)
	}
	if len(engines.closing) > 0 { // replacing the last extended task would close the port there
		return func(func(*api.Task, []state.PortEntry) bool) {}
	}
	return superseded(s)
}

// superseded yields the extended tasks of the services that also run a plain one, with their own entries. An engine with
// the iptables backend sends all traffic of a port to the tasks with the latest list.
func superseded(s *store.Snapshot) iter.Seq2[*api.Task, []state.PortEntry] {
	return func(yield func(*api.Task, []state.PortEntry) bool) {
		var extended []*api.Task
		runsPlain := map[string]bool{}
		for t := range s.Tasks.All() {
			if !live(t) || t.GetJobIteration() != nil || state.MissesPorts(t) {
				continue
			}
			if Extended(t) {
				extended = append(extended, t)
			} else if t.GetStatus().GetState() == api.TaskState_RUNNING {
				runsPlain[t.GetServiceId()] = true
			}
		}
		slices.SortFunc(extended, model.ByCreation)
		for _, t := range extended {
			if runsPlain[t.GetServiceId()] && !yield(t, Entries(t.GetEndpoint().GetPorts())) {
				return
			}
		}
	}
}

// lacking yields the tasks that lack an entry which a started task has for one of their ports.
func lacking(s *store.Snapshot) iter.Seq2[*api.Task, []state.PortEntry] {
	return func(yield func(*api.Task, []state.PortEntry) bool) {
		var counted Held
		for t := range s.Tasks.All() {
			if Started(t) && Extended(t) {
				counted.add(Entries(t.GetEndpoint().GetPorts()), 1)
			}
		}
		for _, t := range slices.SortedFunc(counted.rivals(s), model.ByCreation) {
			if !yield(t, append(state.MissedPorts(t), counted.beside(known(t))...)) {
				return
			}
		}
	}
}

// rivals yields the live tasks of services for which h has further entries. A job is never updated.
func (h *Held) rivals(s *store.Snapshot) iter.Seq[*api.Task] {
	return func(yield func(*api.Task) bool) {
		for t := range s.Tasks.All() {
			if live(t) && t.GetJobIteration() == nil && len(h.beside(known(t))) > 0 && !yield(t) {
				return
			}
		}
	}
}
