package leader

import (
	"context"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/health/site"
	"skep/internal/stack/apply"
	"skep/internal/stack/object"
	"skep/internal/state"
	"skep/store"
)

// Sites requests sites through their proxies. Its methods can take long, so they are not called within the turn.
type Sites interface {
	// Working returns the sites of the named services that work, and a note for each that cannot be checked.
	Working(ctx context.Context, services []string) (working []*skep.AwaitedSite, notes []string)
	// Await returns a verdict for each site. rerouted is when Traefik's labels last changed.
	Await(ctx context.Context, sites []*skep.AwaitedSite, rerouted time.Time) []site.Verdict
}

// baseline is the result of [Sites.Working] just before a deploy.
type baseline struct {
	working []*skep.AwaitedSite
	notes   []string
}

// baselineOf requests only the sites of a project. Those of a stack file do not decide its deploy.
func (l *Leader) baselineOf(ctx context.Context, r *apply.Request) (b baseline) {
	s := l.planner.Store.Read()
	var names []string
	for _, spec := range r.Specs() {
		current, _ := s.Services.Named(spec.Annotations.Name)
		deployed := object.Belongs(current.GetSpec().GetAnnotations(), r.Options.Name)
		if deployed && state.FromCompose(spec) && !state.SiteCheckOff(spec) {
			names = append(names, spec.Annotations.Name)
		}
	}
	heirs := hostsOfNewServices(s, r)
	for _, current := range object.ServicesOf(s, r.Options.Name) {
		if len(heirs) > 0 && !r.Declares(store.KindService, store.NameOf(current)) {
			names = append(names, store.NameOf(current))
		}
	}
	if len(names) > 0 && l.cfg.Sites != nil {
		b.working, b.notes = l.cfg.Sites.Working(ctx, names)
	}
	for _, st := range b.working {
		if renamed := heirs[st.Host] != "" && !r.Declares(store.KindService, st.Service); renamed {
			st.Service = heirs[st.Host]
		}
	}
	return b
}

// hostsOfNewServices returns the names of the services that a project adds, by the hosts of their sites.
func hostsOfNewServices(s *store.Snapshot, r *apply.Request) map[string]string {
	byHost := map[string]string{}
	for _, spec := range r.Specs() {
		if _, deployed := s.Services.Named(spec.Annotations.Name); deployed || !state.FromCompose(spec) {
			continue
		}
		svc, _ := site.ServiceOf(s, &api.Service{Spec: spec})
		for _, st := range svc.Sites {
			byHost[st.Host] = spec.Annotations.Name
		}
	}
	return byHost
}

// owedSites returns the sites that the latest deploy of a stack has not seen working at its end.
func owedSites(s *store.Snapshot, stack string) []*skep.AwaitedSite {
	deploys := object.FileDeploysOf(s, stack)
	if len(deploys) == 0 {
		return nil
	}
	return deploys[len(deploys)-1].Sites
}

// siteCheck is a call of [Sites.Await] in progress.
type siteCheck struct {
	verdicts chan []site.Verdict
	cancel   context.CancelFunc
}

// checkSites runs the check of the sites for as long as r waits for it, and passes on its verdicts.
func (l *Leader) checkSites(ctx context.Context, r *run) error {
	switch {
	case r.AwaitsSites() && r.check == nil:
		ctx, cancel := context.WithCancel(ctx)
		check := &siteCheck{make(chan []site.Verdict, 1), cancel}
		sites, rerouted := r.record.Sites, r.ReroutedAt()
		r.check = check
		l.checks.Go(func() {
			defer cancel()
			if verdicts := l.cfg.Sites.Await(ctx, sites, rerouted); ctx.Err() == nil {
				check.verdicts <- verdicts
			}
		})
	case r.check == nil:
	case !r.AwaitsSites():
		r.check.cancel()
		r.check = nil
	case len(r.check.verdicts) > 0:
		r.JudgeSites(<-r.check.verdicts)
		return r.Advance(ctx, r, l.planner.Now)
	}
	return nil
}
