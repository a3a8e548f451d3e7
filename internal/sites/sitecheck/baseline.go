package sitecheck

import (
	"context"
	"slices"
	"strings"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/service/depends"
	"skep/internal/sites/site"
	"skep/internal/sites/verdict"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// This file finds out how a stack is just before a deploy.

// trafficInterval is the time between the two readings of the usual disk traffic. A deploy waits for it.
const trafficInterval = 500 * time.Millisecond

// Working requests the sites of the named services before a deploy, and returns those that work.
func (s *Server) Working(ctx context.Context, services []string) (working []*skep.AwaitedSite, notes []string) {
	snapshot := s.cfg.Store.Read()
	all := observationsOf(snapshot, func(svc site.Service) bool { return slices.Contains(services, svc.Name()) })
	for _, o := range all {
		working = append(working, o.workedUntilStopped()...)
	}
	recalled := slices.Clone(working)
	all = slices.DeleteFunc(all, func(o *observation) bool { return len(o.Tasks) == 0 })
	s.askBothWays(ctx, snapshot, all, s.memory.visits)
	for _, o := range all {
		s.memory.recallPaused(o)
	}
	s.checkLogins(ctx, all)
	stored := site.Stored(snapshot)
	for _, o := range all {
		for _, st := range o.Sites {
			a, finding := o.answers[st.Host], stored[o.GetId()].GetSites()[st.Host]
			found := &skep.AwaitedSite{Service: o.Name(), Host: st.Host, Baseline: o.baselineOf(st, finding)}
			if o.lacksProxy() {
				found.Baseline = taskBaseline(found.Baseline, st)
			}
			if verdict.Responded(a.SiteAnswer) {
				found.Proxy = a.proxy.Name()
			}
			isSame := func(other *skep.AwaitedSite) bool { return other.Service == found.Service && other.Host == found.Host }
			if i := slices.IndexFunc(recalled, isSame); i >= 0 { // its present answer is not its usual one
				recalled[i].Proxy = found.Proxy
				continue
			}
			// A retry must not take the answer that failed the last deploy for the usual one.
			stillFails := o.past[st.Host].inDoubt(finding) && verdict.Judge(o.evidenceAtRest(st, finding)).Row.Fails()
			switch {
			case stillFails:
			case found.Baseline != nil && o.randomNetwork() == nil:
				working = append(working, found)
			case o.lacksProxy():
				notes = append(notes, siteName(snapshot, o, st)+" was not checked, because "+o.whyNoTaskBaseline(st))
			case a.SiteAnswer == nil:
				notes = append(notes, siteName(snapshot, o, st)+" was not checked before the deploy, because "+o.whyNoAnswer(st))
			}
		}
	}
	s.submit(ctx, atRest(all))
	return working, notes
}

// baselineOf returns nil if a site does not work. One that gives no answer may only be slow, as after a build on its machine.
func (o *observation) baselineOf(st site.Site, stored *skep.SiteFinding) *skep.SiteBaseline {
	e, past := o.evidence(st), o.past[st.Host]
	hasWorked := past.baseline != nil || stored.GetWorked()
	noError := stored.GetFault() == skep.SiteFault_SITE_FAULT_NONE || stored.GetFault() == skep.SiteFault_SITE_FAULT_TIMEOUT
	if hasWorked && noError && !past.inDoubt(stored) {
		return e.RenewedBaseline(past.baseline)
	}
	return e.NewBaseline()
}

// workedUntilStopped returns the sites that passed the check of their last deploy, if the user or a restore has stopped
// their service.
func (o *observation) workedUntilStopped() (sites []*skep.AwaitedSite) {
	if !o.Stopped() && !o.interruptedByRestore() {
		return nil
	}
	for _, st := range o.Sites {
		if past := o.past[st.Host]; past.baseline != nil && past.failedAt.IsZero() {
			sites = append(sites, &skep.AwaitedSite{Service: o.Name(), Host: st.Host, Baseline: past.baseline})
		}
	}
	return sites
}

// interruptedByRestore reports whether a restore has stopped the service or one that it depends on, and has yet to end.
func (o *observation) interruptedByRestore() bool {
	var stopped []string
	for _, r := range collection.VolumeRestores().All(o.snapshot) {
		if r.Phase != skep.VolumeRestore_FETCHING && r.Phase != skep.VolumeRestore_ENDED {
			stopped = append(stopped, r.Services...)
		}
	}
	if len(stopped) == 0 {
		return false
	}
	stack := o.GetSpec().GetAnnotations().GetLabels()[model.StackLabel]
	needed := depends.Of(o.snapshot, stack).WithDependencies([]string{o.Name()})
	return slices.ContainsFunc(needed, func(name string) bool { return slices.Contains(stopped, name) })
}

// Listening returns the addresses on which each service listens, by name. It omits those that have no running task,
// or whose nodes cannot tell.
func (s *Server) Listening(ctx context.Context, services []*api.Service) map[string][]string {
	snapshot := s.cfg.Store.Read()
	tasks := someTasksOf(snapshot, services)
	replies, listening := s.listSockets(ctx, snapshot, tasks, false), map[string][]string{}
	for _, t := range tasks {
		if sockets := replies[t.GetNodeId()].GetTasks()[t.GetId()]; sockets != nil {
			name := t.GetServiceAnnotations().GetName()
			listening[name] = append(listening[name], sockets.Listening...)
		}
	}
	return listening
}

// LocalAddresses returns the addresses of each service on its local networks as one text, by name. It omits the services
// that have none, or whose nodes cannot tell.
func (s *Server) LocalAddresses(ctx context.Context, services []*api.Service) map[string]string {
	snapshot := s.cfg.Store.Read()
	tasks := slices.DeleteFunc(someTasksOf(snapshot, services), func(t *api.Task) bool { return len(state.LocalNetworksOf(t.GetSpec())) == 0 })
	replies, byService := s.listSockets(ctx, snapshot, tasks, false), map[string][]string{}
	for _, t := range tasks {
		name, addresses := t.GetServiceAnnotations().GetName(), replies[t.GetNodeId()].GetTasks()[t.GetId()].GetAddresses()
		for _, network := range state.LocalNetworksOf(t.GetSpec()) {
			if address := addresses[network.Name]; address != "" {
				byService[name] = append(byService[name], address)
			}
		}
	}
	texts := map[string]string{}
	for name, addresses := range byService {
		slices.Sort(addresses)
		texts[name] = strings.Join(addresses, " ")
	}
	return texts
}

// DiskTraffic returns that of the busiest task of each service, by name.
func (s *Server) DiskTraffic(ctx context.Context, services []*api.Service) map[string]uint64 {
	snapshot := s.cfg.Store.Read()
	tasks := someTasksOf(snapshot, services)
	if len(tasks) == 0 {
		return nil
	}
	meters := make([]verdict.Meter, len(tasks))
	read := func() {
		replies := s.listSockets(ctx, snapshot, tasks, true)
		for i, t := range tasks {
			meters[i].Add(replies[t.GetNodeId()].GetTasks()[t.GetId()].GetWork(), time.Now())
		}
	}
	read()
	if !slices.ContainsFunc(meters, func(m verdict.Meter) bool { return !m.ReadAt().IsZero() }) {
		return nil // no node can tell
	}
	select {
	case <-time.After(trafficInterval):
	case <-ctx.Done():
	}
	read()
	traffic := map[string]uint64{}
	for i, t := range tasks {
		name := t.GetServiceAnnotations().GetName()
		traffic[name] = max(traffic[name], meters[i].DiskTraffic())
	}
	return traffic
}

// someTasksOf returns the first few running tasks of each service.
func someTasksOf(s *store.Snapshot, services []*api.Service) (tasks []*api.Task) {
	for _, svc := range services {
		running := site.RunningTasks(s, svc)
		tasks = append(tasks, running[:min(len(running), tasksPerService)]...)
	}
	return tasks
}
