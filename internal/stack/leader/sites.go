package leader

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access"
	"skep/internal/health/site"
)

// Sites requests sites through their proxies. Its methods can take long, so they are not called within the turn.
type Sites interface {
	// Working returns the sites of the named services that work, and a note for each that cannot be checked.
	Working(ctx context.Context, services []string) (working []*skep.AwaitedSite, notes []string)
	// Await returns a verdict for each site. rerouted is when Traefik's labels last changed.
	Await(ctx context.Context, sites []*skep.AwaitedSite, rerouted time.Time, observer site.Observer) []site.Verdict
	// Listening returns the addresses on which services listen, by name. It omits those that cannot be read.
	Listening(ctx context.Context, services []*api.Service) map[string][]string
}

// patienceLease is how long a check stays patient after a step. The check of a run that was dropped must end.
const patienceLease = 2 * time.Second

// siteCheck is a call of [Sites.Await] in progress. It implements [site.Observer].
type siteCheck struct {
	verdicts     chan []site.Verdict
	cancel       context.CancelFunc
	patientUntil atomic.Pointer[time.Time]

	mu     sync.Mutex
	latest []site.Verdict
}

func (c *siteCheck) Patient() bool {
	until := c.patientUntil.Load()
	return until != nil && time.Now().Before(*until)
}

func (c *siteCheck) Saw(index int, verdict site.Verdict) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.latest[index] = verdict
}

func (c *siteCheck) seen() []site.Verdict {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.latest)
}

// checkSites runs the check of the sites for as long as r waits for it, and passes on its verdicts.
func (l *Leader) checkSites(ctx context.Context, r *run) error {
	switch {
	case r.AwaitsSites() && r.check == nil:
		ctx, cancel := context.WithCancel(ctx)
		sites, rerouted := r.record.Sites, r.ReroutedAt()
		check := &siteCheck{verdicts: make(chan []site.Verdict, 1), cancel: cancel, latest: make([]site.Verdict, len(sites))}
		r.check = check
		l.checks.Go(func() {
			defer cancel()
			if verdicts := l.cfg.Sites.Await(ctx, sites, rerouted, check); ctx.Err() == nil {
				check.verdicts <- verdicts
			}
		})
	case r.check == nil:
	case !r.AwaitsSites():
		r.check.cancel()
		r.check = nil
		r.NoteSites(nil)
	case len(r.check.verdicts) > 0:
		r.JudgeSites(<-r.check.verdicts)
		r.check = nil
		return r.Advance(ctx, r, l.planner.Now)
	default:
		if r.Patient(l.planner.Now()) {
			r.check.patientUntil.Store(new(time.Now().Add(patienceLease)))
		}
		r.NoteSites(r.check.seen())
	}
	return nil
}

// showForeignSites removes the sites of other stacks from d, or names those that have failed if the caller is an admin.
func showForeignSites(ctx context.Context, d *skep.StackDeploy) {
	if access.From(ctx).Restricted() {
		d.Sites = slices.DeleteFunc(d.Sites, (*skep.AwaitedSite).GetForeign)
		return
	}
	for _, st := range d.Sites {
		if st.Foreign && st.Failure != "" {
			d.Cause += "\nThe " + st.Failure + "."
		}
	}
}
