package logins

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"skep/api/skep"
	"skep/internal/images/registry"
	"skep/model"
	"skep/store"
)

const (
	// reuseCheck keeps frequent health reports from locking an account.
	reuseCheck = time.Minute
	// reusePeriodicCheck replaces reuseCheck for the reports that notifications and dashboards ask for, day and night.
	reusePeriodicCheck = 30 * time.Minute
	// checkTimeout limits how long a registry can delay a health report.
	checkTimeout = 5 * time.Second
	// A caller with less than hurriedBelow left, such as the dashboard, waits only for half of its time.
	hurriedBelow = 2 * (helperTimeout + checkTimeout)
	// maxOwnChecks limits how many distinct logins of services one report checks.
	maxOwnChecks = 100
)

// Refusal is a login that does not work.
type Refusal struct {
	// Scope is that of a stored login, or the registry of Services.
	Scope string
	// Services names the services that pull with this login of their own. It is empty for a stored login.
	Services []string
	// HelperError is set if a credential helper failed. Otherwise the registry refuses the login.
	HelperError error
}

type hostLogin struct {
	host  string
	login registry.Login
}

type check struct {
	refused bool
	// cutShort is set if a hurried caller did not wait for the answer.
	cutShort bool
	at       time.Time
}

// verdict is the result of the latest check of a login that has a helper.
type verdict struct {
	refusal *Refusal // nil if the login works
	// expires is when a periodic report runs the helper again.
	expires time.Time
	// failingSince is zero unless the helper failed.
	failingSince time.Time
	// cutShort is set if a hurried caller did not wait for the answer. Only other such callers reuse the verdict.
	cutShort bool
}

// Refusals asks the registries about every login that a pull would use, and returns those that do not
// work. If a registry does not answer, its previous answer stands.
func (m *Server) Refusals(ctx context.Context, s *store.Snapshot) []Refusal {
	return m.refusals(ctx, s, reuseCheck)
}

// PeriodicRefusals is like Refusals, but asks about each login, and runs its helper, much less often.
func (m *Server) PeriodicRefusals(ctx context.Context, s *store.Snapshot) []Refusal {
	return m.refusals(ctx, s, reusePeriodicCheck)
}

func (m *Server) refusals(ctx context.Context, s *store.Snapshot, reuse time.Duration) []Refusal {
	if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) < hurriedBelow {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
	stored, own := allStored(s), ownLoginsInUse(s)
	found := make([]*Refusal, len(stored)+len(own))
	var running sync.WaitGroup
	for i, login := range stored {
		running.Go(func() { found[i] = m.checkStored(ctx, login, reuse) })
	}
	for i, use := range own {
		running.Go(func() {
			if m.refused(ctx, use.hostLogin, reuse) {
				found[len(stored)+i] = &Refusal{Scope: use.host, Services: use.services}
			}
		})
	}
	running.Wait()
	var refusals []Refusal
	for _, r := range found {
		if r != nil {
			refusals = append(refusals, *r)
		}
	}
	return refusals
}

func (m *Server) checkStored(ctx context.Context, stored *skep.StoredRegistryLogin, reuse time.Duration) *Refusal {
	if stored.GetLogin().GetHelper() == "" {
		return m.tryStored(ctx, stored, reuse)
	}
	h := m.helperOf(stored.Login)
	last := h.verdict.Load()
	if reuse == reusePeriodicCheck && last != nil && time.Now().Before(last.expires) && (isHurried(ctx) || !last.cutShort) {
		return last.refusal
	}
	next := &verdict{refusal: m.tryStored(ctx, stored, reuse), expires: time.Now().Add(reusePeriodicCheck)}
	if next.refusal != nil && next.refusal.HelperError != nil {
		// A single failure must not stand for half an hour, so the pause grows with the length of the failure.
		if next.failingSince = time.Now(); last != nil && !last.failingSince.IsZero() {
			next.failingSince = last.failingSince
		}
		next.expires = time.Now().Add(min(time.Since(next.failingSince), reusePeriodicCheck))
	}
	next.cutShort = ctx.Err() != nil
	h.verdict.Store(next)
	return next.refusal
}

// isHurried reports whether ctx leaves too little time for a slow registry.
func isHurried(ctx context.Context) bool {
	deadline, limited := ctx.Deadline()
	return limited && time.Until(deadline) < checkTimeout
}

func (m *Server) tryStored(ctx context.Context, stored *skep.StoredRegistryLogin, reuse time.Duration) *Refusal {
	scope := stored.GetLogin().GetScope()
	login, err := m.credentials(ctx, stored)
	if err != nil && ctx.Err() != nil { // the helper was interrupted
		last := m.helperOf(stored.Login).last()
		login, err = last.login, last.err
	}
	if err == nil && !m.refused(ctx, hostLogin{hostOf(scope), login}, reuse) {
		return nil
	}
	return &Refusal{Scope: scope, HelperError: err}
}

// ownUse is a login and the services that have it as their own.
type ownUse struct {
	hostLogin
	services []string
}

// ownLoginsInUse returns the logins of services that no stored login overrides, ordered by service.
func ownLoginsInUse(s *store.Snapshot) []ownUse {
	services := map[hostLogin][]string{}
	for service := range s.Services.All() {
		spec := service.GetSpec().GetTask()
		if spec.GetContainer().GetPullOptions() == nil {
			continue
		}
		own, stored := choose(s, service.GetId(), spec)
		if login, given := registry.ParseLogin(own); given && stored == nil {
			key := hostLogin{registryOf(spec.GetContainer().GetImage()), login}
			services[key] = append(services[key], store.NameOf(service))
		}
	}
	var uses []ownUse
	for key, names := range services {
		slices.Sort(names)
		uses = append(uses, ownUse{key, names})
	}
	slices.SortFunc(uses, func(a, b ownUse) int { return slices.Compare(a.services, b.services) })
	return uses[:min(len(uses), maxOwnChecks)]
}

// refused reports whether a registry refuses a login.
func (m *Server) refused(ctx context.Context, key hostLogin, reuse time.Duration) bool {
	m.mu.Lock()
	last, known := m.checks[key]
	m.mu.Unlock()
	if known && time.Since(last.at) < reuse && (isHurried(ctx) || !last.cutShort) {
		return last.refused
	}
	checkCtx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	err := m.client.Check(checkCtx, key.host, key.login)
	refused := model.KindOf(err) == model.Denied || (err != nil && last.refused)
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.checks, func(_ hostLogin, c check) bool { return time.Since(c.at) >= 2*reusePeriodicCheck })
	m.checks[key] = check{refused: refused, cutShort: ctx.Err() != nil, at: time.Now()}
	return refused
}
