package plan

import (
	"cmp"
	"context"
	"slices"

	"skep/api/skep"
	"skep/internal/access/redact"
	"skep/internal/access/rights"
	"skep/internal/health/problem"
	"skep/internal/sites/site"
	"skep/internal/stack/apply"
	"skep/internal/stack/remark"
	"skep/store"
)

// warnOfRouting warns of the routing mistakes that a deployment adds, including mistakes that affect another stack.
func warnOfRouting(ctx context.Context, r *apply.Request, p *Prediction) {
	noteMissingProxy(r, p)
	first := slices.IndexFunc(p.Plan.Changes, func(c *skep.StackChange) bool { return c.Kind == store.KindService.String() && isChange(c) })
	if first < 0 {
		return
	}
	warnOfDroppedHosts(p)
	sees := func(o store.Object) bool { return rights.From(ctx).Sees(rights.SubjectOf(o)) }
	added := slices.DeleteFunc(addedMistakes(r, p, sees), p.refusesFor)
	changes, finder := serviceChanges(p.Plan.Changes), redact.NewFinder(p.After)
	ownTopics := map[string]bool{}
	for _, m := range added {
		if changes[store.NameOf(m.Service)] != nil {
			ownTopics[m.Topic] = true
		}
	}
	for _, m := range added {
		affected, rival := changes[store.NameOf(m.Service)], changes[m.Other.GetSpec().GetAnnotations().GetName()]
		text := finder.Service(m.Service.GetId()).Text(m.Cause + "; " + m.Remedy)
		switch {
		case affected != nil:
		case rival != nil && ownTopics[m.Topic]:
			continue // the other side of a conflict that is marked
		case sees(m.Service):
			text = "the deploy affects the service " + store.NameOf(m.Service) + ": " + text
		case rival != nil:
			text = "it may take requests from another stack, which also uses " + finder.Service(m.Other.GetId()).Text(m.Topic) + "; choose another"
		default:
			text = "the deploy breaks a route of another stack; an admin's plan says which"
		}
		remark.AddOnce(cmp.Or(affected, rival, p.Plan.Changes[first]), remark.Remark{Code: remark.Route, Text: text})
	}
	for name, c := range changes {
		before, _ := p.Before.Services.Named(name)
		after, _ := p.After.Services.Named(name)
		if reason := site.UncheckedRule(after); reason != "" && reason != site.UncheckedRule(before) {
			remark.Add(c, remark.Remark{
				Code: remark.UncheckedSite, Severity: remark.Note,
				Text: "a site is not checked, because " + finder.Service(after.GetId()).Text(reason),
				Next: problem.SiteUnchecked.Remedy(name),
			})
		}
	}
}

func ownProxyNote(s *store.Snapshot) remark.Remark {
	note := remark.Remark{
		Code: remark.NoProxy, Severity: remark.Note, Standing: true,
		Text: "your own proxy must route its site, because the swarm has no proxy for it; a deploy checks the site only at its task",
	}
	if _, exists := s.Networks.Named(site.ProxyNetwork); exists {
		note.Next = "to hand the site to the swarm's proxy, add the external network " + site.ProxyNetwork + " to the service's networks"
	}
	return note
}

// noteMissingProxy says which sites from x-skep no proxy of the swarm serves.
func noteMissingProxy(r *apply.Request, p *Prediction) {
	if p.After == nil {
		return
	}
	changes, needsProxy := serviceChanges(p.Plan.Changes), false
	for _, spec := range r.Specs() {
		planned, _ := p.After.Services.Named(spec.Annotations.Name)
		if c := changes[spec.Annotations.Name]; c != nil && site.NeedsOwnProxy(p.After, planned) {
			remark.Add(c, ownProxyNote(p.After))
		} else if site.Declared(spec) {
			needsProxy = true
		}
	}
	if needsProxy && len(site.Proxies(p.After)) == 0 {
		remark.AddToStack(p.Plan, remark.Remark{
			Code: remark.NoProxy, Severity: remark.Caveat,
			Text: "no proxy serves its site: start yours, or run 'swarmctl proxy init'",
		})
	}
}

func addedMistakes(r *apply.Request, p *Prediction, sees site.Viewer) []site.Mistake {
	type key struct{ service, topic, host, options string }
	keyOf := func(m site.Mistake) key { return key{store.NameOf(m.Service), m.Topic, m.SharedHost, m.Uncompared} }
	old := map[key]bool{}
	for _, m := range site.Mistakes(p.Before, sees, r.Services) {
		old[keyOf(m)] = old[keyOf(m)] || m.Effect != site.Ranked
	}
	return slices.DeleteFunc(site.Mistakes(p.After, sees, r.Services), func(m site.Mistake) bool {
		return old[keyOf(m)] || m.Effect == site.Ranked
	})
}
