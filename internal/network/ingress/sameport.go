package ingress

import (
	"fmt"
	"slices"

	"skep/api"
)

// In a task, the nftables backend accepts from the ingress network only what its redirect has changed. A redirect to
// the same port changes nothing, so the task refuses an entry such as 8080:8080. Docker's own swarm does that too.

// Refusal is a service's ports that its tasks refuse on some nodes.
type Refusal struct {
	// What describes the effect and its cause, and continues "its ". Remedy is what the user can do.
	What, Remedy string
}

// Refusal returns false unless svc has such an entry, and an engine with the nftables backend is a host of it.
func (e Engines) Refusal(svc *api.Service, isHost func(*api.Node) bool) (Refusal, bool) {
	var entries []string
	for _, entry := range Entries(svc.GetEndpoint().GetPorts()) {
		if entry.Published == entry.Target {
			entries = append(entries, fmt.Sprintf("%d:%[1]d", entry.Target))
		}
	}
	if len(entries) == 0 || svc.GetSpec().GetTask().GetContainer() == nil {
		return Refusal{}, false
	}
	hosts := slices.DeleteFunc(slices.Clone(e.nftables), func(n *api.Node) bool { return !isHost(n) })
	slices.Sort(entries)
	return Refusal{
		What: fmt.Sprintf("tasks on %s refuse connections to %s, because of a fault in Docker's nftables backend "+
			"with a port of the routing mesh that equals its target", namesOf(hosts), someNames(slices.Compact(entries))),
		Remedy: "let the program listen on another port than the published one; or for one replica on each node, " +
			"deploy without the port, and then with it and mode: host",
	}, len(hosts) > 0
}
