package plan

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"skep/api"
	"skep/internal/access/redact"
	"skep/internal/access/rights"
	"skep/internal/sites/site"
	"skep/internal/stack/lookup"
	"skep/internal/stack/remark"
	"skep/model"
	"skep/store"
)

// takenHosts returns, by service name, a loss for each HTTP host name that the deployment begins to share with another
// stack. Two stacks with identical sets of host names may be a blue-green pair, so they only get the warning of
// warnOfRouting.
func takenHosts(caller *rights.Caller, p *Prediction) map[string][]loss {
	type overlap struct{ host, rival string }
	overlapOf := func(m site.Mistake) overlap { return overlap{strings.ToLower(m.SharedHost), ownerOf(m.Other)} }
	known := map[overlap]bool{}
	for _, m := range sharedHosts(p.Before, p.Plan.Stack) {
		known[overlapOf(m)] = true
	}
	losses := map[string][]loss{}
	for _, m := range sharedHosts(p.After, p.Plan.Stack) {
		if known[overlapOf(m)] || hasSameHosts(p.After, p.Plan.Stack, ownerOf(m.Other)) {
			continue
		}
		known[overlapOf(m)] = true
		rival := "another stack"
		if caller.Sees(rights.SubjectOf(m.Other)) {
			rival = "the service " + store.NameOf(m.Other)
		}
		advice := "remove the host from one of them"
		if site.Declared(m.Service.GetSpec()) {
			advice += " (an override file adds to a list of hosts, unless it says 'site: !override [HOST]')"
		}
		name, host := store.NameOf(m.Service), redact.NewFinder(p.After).Service(m.Service.GetId()).Text(m.SharedHost)
		text := fmt.Sprintf("it could take the visitors of %s from %s; %s", host, rival, advice)
		losses[name] = append(losses[name], loss{name: host, text: text})
	}
	return losses
}

// sharedHosts returns the conflicts over HTTP host names between a stack and all other services.
func sharedHosts(s *store.Snapshot, stack string) (shared []site.Mistake) {
	for _, m := range site.Mistakes(s, func(store.Object) bool { return true }, nil) {
		overHost := m.SharedHost != "" && m.Effect == site.Misrouted
		if overHost && ownerOf(m.Service) == stack && ownerOf(m.Other) != stack {
			shared = append(shared, m)
		}
	}
	return shared
}

// ownerOf returns the stack of a service, or its ID if it has none.
func ownerOf(svc *api.Service) string {
	return cmp.Or(svc.GetSpec().GetAnnotations().GetLabels()[model.StackLabel], svc.GetId())
}

func hasSameHosts(s *store.Snapshot, a, b string) bool {
	return maps.Equal(hostsOf(s, a), hostsOf(s, b))
}

func hostsOf(s *store.Snapshot, owner string) map[string]bool {
	hosts := map[string]bool{}
	for svc := range s.Services.All() {
		if ownerOf(svc) != owner {
			continue
		}
		for _, host := range site.Names(svc) {
			hosts[strings.ToLower(host)] = true
		}
	}
	return hosts
}

// warnOfDroppedHosts names the hosts that no service of the stack has after the deployment, or only for some paths.
func warnOfDroppedHosts(p *Prediction) {
	kept, finder := hostsOf(p.After, p.Plan.Stack), redact.NewFinder(p.Before)
	for name, c := range serviceChanges(p.Plan.Changes) {
		before, _ := p.Before.Services.Named(name)
		dropped := slices.DeleteFunc(site.Names(before), func(host string) bool {
			host = strings.ToLower(host)
			hasIt := func(svc *api.Service) bool { return hasHomePage(svc, host) }
			losesHomePage := hasIt(before) && !slices.ContainsFunc(lookup.ServicesOf(p.After, p.Plan.Stack), hasIt)
			return kept[host] && !losesHomePage
		})
		if len(dropped) > 0 {
			remark.AddWarnings(c, remark.Route, "it no longer serves "+finder.Service(before.GetId()).Text(strings.Join(dropped, ", ")))
		}
	}
}

func hasHomePage(svc *api.Service, host string) bool {
	return slices.ContainsFunc(site.SitesOf(svc.GetSpec()), func(st site.Site) bool { return st.Host == host && st.Path == "/" })
}
