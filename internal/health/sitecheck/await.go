package sitecheck

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/health/site"
	"skep/internal/observe/redact"
	"skep/model"
	"skep/store"
)

const (
	// baselineTimeout is how long a site that hangs delays the start of a deploy.
	baselineTimeout = 5 * time.Second
	// unknownPatience is how long a deploy waits for a site that cannot be checked. The nodes may have to find a new leader.
	unknownPatience = 15 * time.Second
	sitePoll        = time.Second
	// unroutedHost is a name for which a working proxy answers by itself.
	unroutedHost = "skep-site-check.invalid"
)

// Working requests the sites of the named services before a deploy, and returns those that work.
func (s *Server) Working(ctx context.Context, services []string) (working []*skep.AwaitedSite, notes []string) {
	snapshot := s.cfg.Store.Read()
	all := observationsOf(snapshot, func(svc site.Service) bool { return slices.Contains(services, svc.Name()) })
	all = slices.DeleteFunc(all, func(o *observation) bool { return len(o.Tasks) == 0 || len(o.proxies) == 0 })
	ctx, cancel := context.WithTimeout(ctx, baselineTimeout+time.Second)
	defer cancel()
	s.visitSites(ctx, all, s.memory.visits, bestAnswer, baselineTimeout)
	for _, o := range all {
		for _, st := range o.Sites {
			a := o.answers[st.Host]
			if p, paused := s.memory.pauseOf(o, st); paused {
				a = p.after
			}
			switch {
			case a.SiteAnswer == nil:
				notes = append(notes, siteName(snapshot, o, st)+" could not be checked before the deploy")
			case a.fault(true) == skep.SiteFault_SITE_FAULT_NONE && randomNetwork(snapshot, o) == nil:
				working = append(working, &skep.AwaitedSite{Service: o.Name(), Host: st.Host, Proxy: a.proxy.Name()})
			}
		}
	}
	return working, notes
}

// Listening returns the addresses on which each service listens, by name. It omits those that have no running task,
// or whose nodes cannot tell.
func (s *Server) Listening(ctx context.Context, services []*api.Service) map[string][]string {
	ctx, cancel := context.WithTimeout(ctx, baselineTimeout)
	defer cancel()
	snapshot := s.cfg.Store.Read()
	var tasks []*api.Task
	for _, svc := range services {
		running := site.RunningTasks(snapshot, svc)
		tasks = append(tasks, running[:min(len(running), tasksPerService)]...)
	}
	replies, listening := s.listSockets(ctx, snapshot, tasks), map[string][]string{}
	for _, t := range tasks {
		if sockets := replies[t.GetNodeId()].GetTasks()[t.GetId()]; sockets != nil {
			name := t.GetServiceAnnotations().GetName()
			listening[name] = append(listening[name], sockets.Listening...)
		}
	}
	return listening
}

// Await requests the sites at the end of a deploy, until each works or has a lasting fault. rerouted is when the
// deploy last changed Traefik's labels, or zero. It returns a verdict for each site.
func (s *Server) Await(ctx context.Context, sites []*skep.AwaitedSite, rerouted time.Time, observer site.Observer) []site.Verdict {
	lag := site.ProxyLag(s.cfg.Store.Read())
	routesCurrent := time.Now().Add(lag - min(max(s.cfg.Now().Sub(rerouted), 0), lag))
	verdicts := make([]site.Verdict, len(sites))
	var waiting sync.WaitGroup
	for i, awaited := range sites {
		waiting.Go(func() { verdicts[i] = s.awaitSite(ctx, awaited, routesCurrent, max(settling, lag), observer, i) })
	}
	waiting.Wait()
	return verdicts
}

// awaitSite sends no request before from, because an outdated route could answer it. A fault must last for patience.
func (s *Server) awaitSite(
	ctx context.Context, awaited *skep.AwaitedSite, from time.Time, patience time.Duration, observer site.Observer, index int,
) site.Verdict {
	var firstFailure time.Time
	lastKnown := from
	for delay := time.Until(from); ; delay = sitePoll {
		select {
		case <-time.After(delay):
		case <-ctx.Done():
			return site.Verdict{}
		}
		verdict := s.verdictOn(ctx, awaited)
		var final bool
		switch {
		case verdict.Failure == "":
			final = verdict.Note == "" || time.Since(lastKnown) >= unknownPatience
		case observer.Patient():
			lastKnown, firstFailure = time.Now(), time.Time{}
		default:
			lastKnown = time.Now()
			firstFailure = cmp.Or(firstFailure, lastKnown)
			verdict.Deadline = s.cfg.Now().Add(patience - time.Since(firstFailure))
			final = time.Since(firstFailure) >= patience
		}
		observer.Saw(index, verdict)
		if final {
			return verdict
		}
	}
}

// verdictOn checks a site once.
func (s *Server) verdictOn(ctx context.Context, awaited *skep.AwaitedSite) site.Verdict {
	snapshot := s.cfg.Store.Read()
	o := observationOf(snapshot, awaited)
	if o == nil {
		if stored, _ := snapshot.Services.Named(awaited.Service); site.HidesRoute(stored, awaited.Host) {
			return site.Verdict{Failure: "service " + awaited.Service + " has lost its route, because the Traefik labels under " +
				"deploy.labels hide those under labels; keep them all in one place"}
		}
		return site.Verdict{}
	}
	st, only := o.Sites[0], []*observation{o}
	unknown := func(why string) site.Verdict {
		return site.Verdict{Note: siteName(snapshot, o, st) + " was not checked, because " + why}
	}
	if hasOutgoingTask(snapshot, o.Service.Service) {
		return unknown("an old task may still answer")
	}
	if m := randomNetwork(snapshot, o); m != nil {
		why := redact.NewFinder(snapshot).Service(o.GetId()).Text(m.Cause + "; " + m.Remedy)
		return site.Verdict{Failure: siteName(snapshot, o, st) + " no longer works reliably: " + why}
	}
	s.visitSites(ctx, only, visitEachProxy, bestAnswer, roundTimeout)
	a, answered := o.answers[st.Host]
	fault := a.fault(true)
	timedOut := fault == skep.SiteFault_SITE_FAULT_TIMEOUT
	if timedOut {
		s.readSockets(ctx, snapshot, only)
	}
	switch {
	case answered && awaited.Proxy != "" && !o.paused && fault != skep.SiteFault_SITE_FAULT_NONE: // the deploy answers for its proxy too
	case !answered, fault == skep.SiteFault_SITE_FAULT_REFUSED, timedOut && s.proxyHangs(ctx, a.proxy, st):
		return unknown("its proxy does not answer")
	case o.paused:
		return unknown("its container is paused")
	case fault == skep.SiteFault_SITE_FAULT_NONE:
		return site.Verdict{}
	}
	verdict := site.Verdict{Seen: "visitors get " + site.FaultText(fault)}
	verdict.Failure = siteName(snapshot, o, st) + " no longer works: " + verdict.Seen
	if len(o.Tasks) > 0 {
		verdict.TaskID = o.Tasks[0].GetId()
	}
	return verdict
}

// randomNetwork returns the mistake that lets Traefik choose a network on which it cannot reach a service, or nil.
// It chooses again at every poll, so a good answer proves nothing.
func randomNetwork(s *store.Snapshot, o *observation) *site.Mistake {
	for _, m := range site.Mistakes(s, func(store.Object) bool { return true }, nil) {
		if m.Effect == site.Unreachable && m.Service.GetId() == o.GetId() {
			return &m
		}
	}
	return nil
}

// observationOf returns an empty observation of one site. It returns nil if the site was removed, stopped or taken
// out of the checks.
func observationOf(s *store.Snapshot, awaited *skep.AwaitedSite) *observation {
	found := observationsOf(s, func(svc site.Service) bool { return svc.Name() == awaited.Service && !svc.Stopped() })
	if len(found) == 0 {
		return nil
	}
	o := found[0]
	selecting := o.proxies
	if awaited.Foreign {
		selecting = nil // its labels have not changed, so a proxy that no longer selects it has broken it
	}
	st, intended := o.Intended(s, awaited.Host, selecting)
	if !intended {
		return nil
	}
	o.Sites = []site.Site{st}
	return o
}

// hasOutgoingTask reports whether a task of svc still runs although it has to stop.
func hasOutgoingTask(s *store.Snapshot, svc *api.Service) bool {
	for t := range s.TasksOf(svc.GetId()) {
		node, _ := s.Nodes.Get(t.GetNodeId())
		if t.GetStatus().GetState() == api.TaskState_RUNNING && !model.Wanted(t.GetDesiredState()) && !model.NodeLost(node) {
			return true
		}
	}
	return false
}

func visitEachProxy(o *observation, st site.Site) []*visit {
	var visits []*visit
	for _, proxy := range site.EachTask(o.proxies) {
		visits = append(visits, &visit{proxy: proxy, request: proxy.Request(st)})
	}
	return visits
}

// proxyHangs reports whether a proxy does not even answer a request that reaches no service.
func (s *Server) proxyHangs(ctx context.Context, proxy site.Proxy, st site.Site) bool {
	visits := []*visit{{proxy: proxy, request: proxy.Request(st)}}
	visits[0].request.Host = unroutedHost
	s.askProxy(ctx, visits, deployTimeout)
	return visits[0].answer == nil || visits[0].answer.Fault == skep.SiteFault_SITE_FAULT_TIMEOUT
}

// siteName hides confidential values, because the name comes from a label.
func siteName(s *store.Snapshot, o *observation, st site.Site) string {
	return fmt.Sprintf("site %s of service %s", redact.NewFinder(s).Service(o.GetId()).Text(st.Name), o.Name())
}
