package plan

import (
	"fmt"
	"maps"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/redact"
	"skep/internal/access/rights"
	"skep/internal/sites/site"
	"skep/internal/stack/apply"
	"skep/internal/stack/lookup"
	"skep/internal/stack/remark"
	"skep/store"
)

// This file keeps a deployment from opening a site that has an allow list.

// checkPrivateSites refuses the key allow where it would be a false promise. A rollback, an undo and an automatic update
// are refused only for a leak that they would add, and so is a deployment of another stack, such as the proxy.
func checkPrivateSites(caller *rights.Caller, r *apply.Request, p *Prediction) {
	if p.After == nil || len(p.Plan.Problems) > 0 {
		return
	}
	sees := site.Viewer(func(o store.Object) bool { return caller.Sees(rights.SubjectOf(o)) })
	refused := map[string]string{}
	p.refusedLeaks = map[string]*site.Leak{}
	for svc := range p.After.Services.All() {
		if !site.Private(svc.GetSpec()) {
			continue
		}
		name := store.NameOf(svc)
		old, _ := p.Before.Services.Named(name)
		comesFromFiles := p.services[name] != nil && !r.Options.Rollback && !r.Options.Unattended
		leak := site.LeakOf(p.After, svc)
		wasPrivate := site.Private(old.GetSpec())
		wasClosed := wasPrivate && site.LeakOf(p.Before, old) == nil
		isBroughtBack := r.Options.Rollback && !wasPrivate && !site.ShareSite(svc.GetSpec(), old.GetSpec())
		isNewLeak := leak != nil && (wasClosed || isBroughtBack)
		revisionHasLeak := isNewLeak && r.Options.Rollback && p.services[store.NameOf(leak.Through)] != nil
		if leak != nil && (comesFromFiles || isNewLeak) {
			p.noteRefusedLeak(leak)
		}
		switch {
		case leak == nil && comesFromFiles:
			refused[name] = site.WhyNotServedPrivately(p.After, svc)
		case revisionHasLeak && p.services[name] != nil:
			refused[name] = "a rollback keeps x-skep.allow, but in this revision " + leak.Cause + "; choose another revision, or deploy its files with 'swarmctl up'"
		case comesFromFiles, isNewLeak && p.services[name] != nil:
			refused[name] = leak.Cause + "; " + leak.Remedy
		case isNewLeak:
			refused[store.NameOf(leak.Through)] = fmt.Sprintf("it would open the private site of %s: %s; %s", sees.Name(svc), leak.Cause, leak.Remedy)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(refused)) {
		if refused[name] != "" {
			p.Plan.Problems = append(p.Plan.Problems, &skep.StackProblem{Kind: store.KindService.String(), Name: name, Message: refused[name]})
		}
	}
}

// noteRefusedLeak keeps the warnings of the plan from repeating a leak.
func (p *Prediction) noteRefusedLeak(leak *site.Leak) {
	name := store.NameOf(leak.Service)
	p.refusedLeaks[name] = leak
	if c := serviceChanges(p.Plan.Changes)[name]; c != nil && usesMesh(leak.Through) {
		remark.Remove(c, remark.HiddenAddress)
	}
}

// refusesFor reports whether a mistake is already among the problems of the plan.
func (p *Prediction) refusesFor(m site.Mistake) bool {
	leak := p.refusedLeaks[store.NameOf(m.Service)]
	return leak != nil && leak.Topic == m.Topic
}

// checkTunnels refuses a tunnel that is a default entry point. Skep cannot keep the routers of other providers off it.
func checkTunnels(r *apply.Request, p *Prediction) {
	if r.Options.Rollback || r.Options.Unattended {
		return
	}
	for _, spec := range r.Specs() {
		if tunnel, found := site.TunnelOf(&api.Service{Spec: spec}); found && tunnel.IsDefault() {
			p.Plan.Problems = append(p.Plan.Problems, &skep.StackProblem{
				Kind: store.KindService.String(), Name: spec.Annotations.Name,
				Message: "its tunnel is a default entry point, so Traefik would make every router public that names none; " +
					"mark only other entry points as default, as in --entrypoints.https.asDefault=true",
			})
		}
	}
}

// privateSpecs returns the specs of a stack's services that have the key allow.
func privateSpecs(s *store.Snapshot, stack string) (specs []*api.ServiceSpec) {
	for _, svc := range lookup.ServicesOf(s, stack) {
		if site.Private(svc.GetSpec()) {
			specs = append(specs, svc.GetSpec())
		}
	}
	return specs
}

// lostAllowList returns a loss if a service opens a site that had the key allow: its own, or one that it takes over. It does
// so by leaving out the key, or by listing all addresses. old may be nil.
func (d *dryDeployment) lostAllowList(old, written *api.Service) []loss {
	if written == nil {
		return nil
	}
	name, spec := store.NameOf(written)+":allow", written.GetSpec()
	var earlier []*api.ServiceSpec
	if site.Private(old.GetSpec()) {
		earlier = append(earlier, old.GetSpec())
	}
	for _, private := range d.privateBefore {
		takesOver := site.ShareSite(private, spec) && !site.ShareSite(private, old.GetSpec())
		if takesOver {
			earlier = append(earlier, private)
		}
	}
	for _, private := range earlier {
		if !site.Private(spec) {
			return []loss{{name, "it would admit every visitor, because the files no longer have x-skep.allow for its site; " +
				"to keep the site private, add that key again"}}
		}
		if opened := site.OpenedRange(private, spec); opened != "" {
			return []loss{{name, "it would admit every visitor, because x-skep.allow now has " + opened + "; " +
				"to keep the site private, list only the ranges of your own networks"}}
		}
	}
	return nil
}

// openedLists returns, by service name, a loss for each allow list of a user that the deployment lets a tunnel pass. If the list is that of
// another stack's site, the loss belongs to the proxy, or else to any service of the request. A middleware that Skep cannot
// read is probably no list, so changes only get a warning when it comes onto the tunnel.
func openedLists(caller *rights.Caller, p *Prediction, changes map[string]*skep.StackChange) map[string][]loss {
	type finding struct {
		service, router string
		isUnreadable    bool
	}
	wasOpen := map[finding]bool{}
	for _, list := range site.OpenLists(p.Before) {
		wasOpen[finding{store.NameOf(list.Service), list.Router, list.Flaw == site.Unreadable}] = true
	}
	losses := map[string][]loss{}
	reported, finder := map[finding]bool{}, redact.NewFinder(p.After)
	for _, list := range site.OpenLists(p.After) {
		victim, isUnreadable := store.NameOf(list.Service), list.Flaw == site.Unreadable
		ofService := finding{service: victim, isUnreadable: isUnreadable}
		if wasOpen[finding{victim, list.Router, isUnreadable}] || reported[ofService] {
			continue
		}
		reported[ofService] = true
		owner := p.firstDeclared(victim, store.NameOf(list.Proxy))
		name, which := owner+":ipallowlist", "of a site of another stack"
		if caller.Sees(rights.SubjectOf(list.Service)) {
			name = victim + ":ipallowlist"
			which = finder.Service(list.Service.GetId()).Text(list.Middleware) + " of the service " + victim
		}
		admits := "the allow list " + which + " would admit everyone who comes through the tunnel"
		switch list.Flaw {
		case site.JudgesTunnel:
			losses[owner] = append(losses[owner], loss{name, admits + ", because it covers private addresses from which the tunnel may connect; " +
				"use x-skep.allow for that site, or narrow the list to the ranges of your own networks"})
		case site.JudgesForgedAddress:
			losses[owner] = append(losses[owner], loss{name, admits + " with a forged X-Forwarded-For; " +
				"use x-skep.allow for that site, or set ipstrategy.depth=1"})
		case site.Unreadable:
			if change := changes[owner]; change != nil {
				remark.AddWarnings(change, remark.Route, "Skep cannot read the middleware "+which+
					"; if that is an allow list of private ranges, it admits everyone who comes through the tunnel, so use x-skep.allow instead")
			}
		}
	}
	return losses
}

// firstDeclared returns the first of some services that the request declares, or else the first that it declares at all.
func (p *Prediction) firstDeclared(preferred ...string) string {
	for _, name := range slices.Concat(preferred, slices.Sorted(maps.Keys(p.services))) {
		if p.services[name] != nil {
			return name
		}
	}
	return ""
}
