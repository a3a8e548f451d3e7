package sitecheck

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/redact"
	"skep/internal/sites/site"
	"skep/internal/sites/verdict"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// unroutedHost is a name for which a working proxy answers by itself.
const unroutedHost = "skep-site-check.invalid"

// Check checks each site once, at the end of a deploy. Health learns the answers too.
func (s *Server) Check(ctx context.Context, snapshot *store.Snapshot, sites []*skep.AwaitedSite) []verdict.Sighting {
	all := observationsOf(snapshot, func(svc site.Service) bool {
		return !svc.Stopped() && slices.ContainsFunc(sites, func(st *skep.AwaitedSite) bool { return st.Service == svc.Name() })
	})
	byName := map[string]*observation{}
	for _, o := range all {
		byName[o.Name()] = o
		if len(o.Tasks) > 0 {
			o.judgedID = o.Tasks[0].GetId()
		}
		o.asked = o.intended(snapshot, sites)
	}
	all = slices.DeleteFunc(all, func(o *observation) bool { return o.OldTaskMayAnswer(snapshot) })
	s.readSockets(ctx, snapshot, all)
	s.askBothWays(ctx, snapshot, all, func(o *observation, st site.Site) []*visit { return s.visitEachProxy(snapshot, o, st) })
	s.checkLogins(ctx, all)
	sightings := make([]verdict.Sighting, len(sites))
	var judging sync.WaitGroup
	for i, awaited := range sites {
		judging.Go(func() { sightings[i] = s.sight(ctx, snapshot, byName[awaited.Service], awaited) })
	}
	judging.Wait()
	s.submit(ctx, atRest(all))
	return sightings
}

// Ended asks the nodes of some tasks, and returns those whose containers do not run, and those whose nodes have not answered.
func (s *Server) Ended(ctx context.Context, snapshot *store.Snapshot, tasks []*api.Task) (ended, unanswered []*api.Task) {
	replies := s.listSockets(ctx, snapshot, tasks, false)
	for _, t := range tasks {
		reply := replies[t.GetNodeId()]
		if reply == nil {
			unanswered = append(unanswered, t)
		} else if slices.Contains(reply.EndedTaskIds, t.GetId()) {
			ended = append(ended, t)
		}
	}
	return ended, unanswered
}

// intended returns those of the awaited sites that the labels of the service still mean to route.
func (o *observation) intended(s *store.Snapshot, awaited []*skep.AwaitedSite) (sites []site.Site) {
	for _, a := range awaited {
		if a.Service != o.Name() {
			continue
		}
		selecting := o.proxies
		if a.Foreign {
			selecting = nil // its labels have not changed, so a proxy that no longer selects it has broken it
		}
		if st, intended := o.Intended(s, a.Host, selecting); intended {
			sites = append(sites, st)
			o.past[a.Host] = pastCheck{baseline: a.Baseline, running: true}
		}
	}
	return sites
}

// sight judges one site. o is nil if its service was removed, stopped or taken out of the checks.
func (s *Server) sight(ctx context.Context, snapshot *store.Snapshot, o *observation, awaited *skep.AwaitedSite) verdict.Sighting {
	isAwaited := func(st site.Site) bool { return st.Host == awaited.Host }
	if o == nil || !slices.ContainsFunc(o.asked, isAwaited) {
		return sightUnrouted(snapshot, awaited)
	}
	st := o.asked[slices.IndexFunc(o.asked, isAwaited)]
	v := verdict.Sighting{
		Name: siteName(snapshot, o, st), Work: o.work, TaskSilent: o.taskSilent,
		HasWorked:  site.Stored(snapshot)[o.GetId()].GetSites()[st.Host].GetWorked(),
		RouteStale: s.cfg.Now().Sub(o.ChangedAt(o.proxies)).Abs() < site.ProxyLag(snapshot)-verdict.ErrorLimit,
	}
	v.Restoring = o.interruptedByRestore()
	settings := state.HostSettingsOf(o.GetSpec().GetTask())
	v.SharedNetwork = settings.SharesNetwork || settings.NetworkOf != ""
	e := o.evidence(st)
	e.Baseline, e.ProxyMustAnswer = awaited.Baseline, awaited.Proxy != ""
	if o.gated {
		e.BehindGate = true
		e.GetsEveryPath = e.Task.GetTarget() != nil && o.GetsEveryPath(snapshot, st)
	}
	if o.lacksProxy() && !comparesTask(e) {
		e.Task = nil
	}
	if v.ProxySilent = s.proxySilent(ctx, o, st, awaited); v.ProxySilent {
		e.Proxy = nil
	}
	why := o.whyNoAnswer(st)
	outgoing := o.OldTaskMayAnswer(snapshot)
	if outgoing {
		why = "an old task may still answer"
	}
	askedAt := s.cfg.Now().Add(-time.Since(o.began))
	waiting := !o.held && o.MayStillWait(snapshot, askedAt)
	if waiting {
		why = "its proxy may still hold requests"
	}
	if outgoing || waiting || o.paused {
		e, v.TaskSilent, v.ProxySilent = verdict.Evidence{}, true, true
	}
	v.Finding = verdict.Judge(e)
	if o.gated && !v.Row.Fails() { // the gate is about to open, and the site then passes through its proxy
		v.ProxySilent = true
	}
	v.TaskErrs = e.TaskErrs()
	v.CertificateOrdered = e.Proxy.GetDefaultCertificate() && o.answers[st.Host].proxy.HasResolver(st)
	v.Site = o.checkedSite(st, e, why)
	v.Site.Baseline = cmp.Or(e.NewBaseline(), awaited.Baseline)
	if o.held && awaited.Baseline != nil { // later checks still compare with the proxy's last answer
		v.Site.Baseline = cmp.Or(e.RenewedBaseline(awaited.Baseline), awaited.Baseline)
	}
	if len(o.Tasks) > 0 {
		v.Task = o.Tasks[0]
	}
	if m := o.randomNetwork(); m != nil && awaited.Baseline != nil {
		v.Finding, v.Cause, v.Advice = verdict.Finding{Row: verdict.NoRoute}, "it is not reached reliably, because "+m.Cause, m.Remedy
	} else if v.Row.Fails() {
		v.Cause, v.Advice = o.explain(snapshot, st, v.Finding)
	}
	hide := redact.NewFinder(snapshot).Service(o.GetId())
	v.Cause, v.Advice = hide.Text(v.Cause), hide.Text(v.Advice)
	if t := cmp.Or(v.Task, lastTask(snapshot, o.GetId())); v.Row.Fails() {
		v.Site.TaskId = t.GetId()
	}
	return v
}

// sightUnrouted returns an empty sighting, unless the site has lost its route by mistake.
func sightUnrouted(s *store.Snapshot, awaited *skep.AwaitedSite) verdict.Sighting {
	if stored, _ := s.Services.Named(awaited.Service); !site.HidesRoute(stored, awaited.Host) {
		return verdict.Sighting{}
	}
	return verdict.Sighting{
		Row: verdict.NoRoute, Name: "the site of service " + awaited.Service,
		Site:   &skep.CheckedSite{Service: awaited.Service, Host: awaited.Host, Url: awaited.Host},
		Cause:  "it has lost its route, because the Traefik labels under deploy.labels hide those under labels",
		Advice: "keep them all in one place",
	}
}

// proxySilent reports whether the proxy fails to answer for a reason that is not the deploy's.
func (s *Server) proxySilent(ctx context.Context, o *observation, st site.Site, awaited *skep.AwaitedSite) bool {
	switch a, answered := o.answers[st.Host]; {
	case o.held:
		return false
	case o.logins[st.Host].silent && verdict.Denied(a.SiteAnswer):
		return true
	case !answered:
		return o.hasProxyTask() || verdict.ProxyResponded(awaited.Baseline)
	case awaited.Proxy != "": // the deploy has changed the proxy
		return false
	case a.GetFault() == skep.SiteFault_SITE_FAULT_TIMEOUT:
		return s.proxyHangs(ctx, a.proxy, st)
	default:
		return a.GetFault() == skep.SiteFault_SITE_FAULT_REFUSED && verdict.ProxyResponded(awaited.Baseline)
	}
}

// explain returns the cause of a failure, and the remedy if there is one besides the logs.
func (o *observation) explain(s *store.Snapshot, st site.Site, f verdict.Finding) (cause, remedy string) {
	switch {
	case len(o.Tasks) == 0:
		return "its service has no running task", ""
	case f.Row == verdict.NoPort:
		return "its task listens on no port", f.Remedy()
	case f.Row == verdict.OtherPort, f.Row == verdict.Loopback, f.Row == verdict.OtherNetwork:
		proxy := "Traefik"
		if o.lacksProxy() {
			proxy = "its proxy"
		}
		cause = fmt.Sprintf("its task listens only on %s, so %s cannot reach %s", strings.Join(o.closed.Listening, ", "), proxy, o.ServingPorts(o.Tasks[0]))
		return cause, f.Remedy()
	case f.Direct, f.Login != "":
		return f.Seen(), f.Remedy()
	}
	isOwn := func(object store.Object) bool { return object.GetId() == o.GetId() }
	for _, m := range site.Mistakes(s, isOwn, nil) {
		if isOwn(m.Service) && m.Explains(st, f.Answer.GetFault()) {
			return f.Seen() + ", because " + m.Cause, m.Remedy
		}
	}
	if f.Answer.GetFault() == skep.SiteFault_SITE_FAULT_NO_ROUTER {
		return f.Seen(), "see Traefik's log for why it has no route"
	}
	return f.Seen(), f.Remedy()
}

// lastTask returns the newest task of a service, or nil.
func lastTask(s *store.Snapshot, serviceID string) *api.Task {
	if tasks := slices.Collect(s.TasksOf(serviceID)); len(tasks) > 0 {
		return slices.MaxFunc(tasks, model.ByCreation)
	}
	return nil
}

// randomNetwork returns the mistake that lets Traefik choose a network on which it cannot reach a service, or nil.
// It chooses again at every poll, so a good answer proves nothing.
func (o *observation) randomNetwork() *site.Mistake {
	for _, m := range o.mistakes() {
		if m.Effect == site.Unreachable && m.Service.GetId() == o.GetId() {
			return &m
		}
	}
	return nil
}

func (s *Server) visitEachProxy(snapshot *store.Snapshot, o *observation, st site.Site) []*visit {
	var visits []*visit
	for _, proxy := range site.EachTask(o.proxies) {
		request := proxy.Request(st)
		if !o.MayStillWait(snapshot, s.cfg.Now()) { // a late answer through the waiting route must not count
			request.JudgedTaskId = o.judgedID
		}
		visits = append(visits, &visit{proxy: proxy, request: request})
	}
	return visits
}

// proxyHangs reports whether a proxy does not even answer a request that reaches no service.
func (s *Server) proxyHangs(ctx context.Context, proxy site.Proxy, st site.Site) bool {
	visits := []*visit{{proxy: proxy, request: proxy.Request(st)}}
	visits[0].request.Host = unroutedHost
	s.askProxy(ctx, visits)
	return visits[0].answer == nil || visits[0].answer.Fault == skep.SiteFault_SITE_FAULT_TIMEOUT
}

// siteName hides confidential values, because the name comes from a label.
func siteName(s *store.Snapshot, o *observation, st site.Site) string {
	return fmt.Sprintf("site %s of service %s", redact.NewFinder(s).Service(o.GetId()).Text(st.Name), o.Name())
}
