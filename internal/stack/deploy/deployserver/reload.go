package deployserver

import (
	"context"
	"slices"
	"strings"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/service/stopdelay"
	"skep/internal/sites/site"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// This file says when to reload a proxy. nginx resolves a name only once, and so loses a service without a virtual IP
// when that gets another address.

// addressBudget is how long the end of a deploy waits for the nodes to report addresses.
const addressBudget = 2 * time.Second

// adviseReload adds the advice to reload proxies to an ended deploy, if the deploy has changed the address of such a
// service.
func (l *Leader) adviseReload(ctx context.Context, d *skep.StackDeploy) {
	s := l.planner.Store.Read()
	origin := d
	if undone, isUndo := collection.Deploys().Get(s, state.DeployID(d.Stack, d.Undoes)); isUndo {
		origin = undone
	}
	replaced := replacedWithoutVirtualIP(s, origin)
	if len(replaced) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, addressBudget)
	defer cancel()
	advice := reloadAdvice(s, origin, replaced, l.cfg.Sites.LocalAddresses(ctx, replaced))
	lines := &d.Notes
	if d.Outcome != skep.StackDeploy_SUCCEEDED && d.Undoes == "" { // clients print only the warnings of a failure
		lines = &d.Warnings
	}
	if advice != "" && !slices.Contains(*lines, advice) {
		*lines = append(*lines, advice)
	}
}

// replacedWithoutVirtualIP returns the services without a virtual IP that run a task created since d began. It omits the
// services that Traefik routes to, because Traefik follows each task.
func replacedWithoutVirtualIP(s *store.Snapshot, d *skep.StackDeploy) (replaced []*api.Service) {
	isNew := func(t *api.Task) bool { return !t.GetMeta().GetCreatedAt().AsTime().Before(d.StartedAt.AsTime()) }
	for _, v := range lookup.ServicesOf(s, d.Stack) {
		if v.Spec.GetEndpoint().GetMode() != api.EndpointSpec_DNSRR || model.Job(v.Spec) {
			continue
		}
		if stopdelay.RoutedByTraefik(v.Spec.Annotations.Labels) && !site.NeedsOwnProxy(s, v) {
			continue
		}
		if slices.ContainsFunc(site.RunningTasks(s, v), isNew) {
			replaced = append(replaced, v)
		}
	}
	return replaced
}

// reloadAdvice returns the advice, or "" if no proxy can have a stale address of a replaced service. The map has the present
// addresses of the services on local networks.
func reloadAdvice(s *store.Snapshot, d *skep.StackDeploy, replaced []*api.Service, addresses map[string]string) string {
	var names, newcomers []string
	verb := "has changed"
	for _, v := range replaced {
		name := store.NameOf(v)
		created := !v.GetMeta().GetCreatedAt().AsTime().Before(d.StartedAt.AsTime())
		before, now := d.LocalAddresses[name], addresses[name]
		known := before != "" && now != ""
		switch {
		case known && before != now, !created && hasProxyOnOverlay(s, v):
			names = append(names, name)
		case known, !mayChangeLocalAddress(v, created):
			continue
		case created:
			newcomers = append(newcomers, name)
		default:
			names = append(names, name)
			verb = "may have changed"
		}
	}
	const remedy = "reload any proxy that keeps an address, as nginx does"
	slices.Sort(names)
	slices.Sort(newcomers)
	switch {
	case len(names) > 0:
		return "the address of " + strings.Join(names, " and ") + " " + verb + ": " + remedy
	case len(newcomers) > 0: // only Compose can have given them an address before
		return "if Compose has run " + strings.Join(newcomers, " or ") + " until now, " + remedy
	}
	return ""
}

// mayChangeLocalAddress reports whether the engine chooses the address of v on a local network. A service that is new to the
// swarm counts only on an external network, where it may have run under Compose.
func mayChangeLocalAddress(v *api.Service, created bool) bool {
	return slices.ContainsFunc(state.LocalNetworksOf(v.Spec.Task), func(n state.LocalNetwork) bool {
		return n.IPv4Address == "" && (!created || n.Definition == nil)
	})
}

// hasProxyOnOverlay reports whether a proxy may keep the address that an earlier task of v had on an overlay network.
func hasProxyOnOverlay(s *store.Snapshot, v *api.Service) bool {
	newest := slices.MaxFunc(site.RunningTasks(s, v), model.ByCreation)
	for _, a := range v.Spec.Task.GetNetworks() {
		network, _ := s.Networks.Get(a.GetTarget())
		isOverlay := network.GetDriverState().GetName() == model.OverlayDriver
		if !isOverlay || len(a.GetAddresses()) > 0 {
			continue
		}
		if network.GetSpec().GetAttachable() { // the proxy may run under Compose
			return true
		}
		for other := range s.Services.All() {
			if other.Id != v.Id && mayBeProxyOn(other, network) && runsSince(s, other, model.StateChangedAt(newest)) {
				return true
			}
		}
	}
	return false
}

// mayBeProxyOn reports whether visitors can reach a service on the network, other than Traefik.
func mayBeProxyOn(v *api.Service, network *api.Network) bool {
	task := v.Spec.GetTask()
	isThere := func(a *api.NetworkAttachmentConfig) bool { return a.GetTarget() == network.GetId() }
	if !slices.ContainsFunc(task.GetNetworks(), isThere) || site.RunsTraefik(task) {
		return false
	}
	published := len(v.Spec.GetEndpoint().GetPorts()) > 0 || task.GetContainer().GetLabels()[state.LoopbackPortsLabel] != ""
	host := state.HostSettingsOf(task)
	return published || len(host.Ports) > 0 || len(host.Networks) > 0 || stopdelay.RoutedByTraefik(v.Spec.GetAnnotations().GetLabels())
}

// runsSince reports whether a task of v was already running at a time.
func runsSince(s *store.Snapshot, v *api.Service, at time.Time) bool {
	return slices.ContainsFunc(site.RunningTasks(s, v), func(t *api.Task) bool { return model.StateChangedAt(t).Before(at) })
}
