package sitecheck

import (
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/internal/sites/site"
	"skep/internal/sites/verdict"
)

const (
	// backOff is the pause after a status for which tools such as fail2ban ban an address.
	backOff = 30 * time.Minute
	// maxRepeats limits the requests for a site that has just failed.
	maxRepeats = 6
	// listenerLifetime is how long tasks that listen are not read again. For each read, the kernel walks the table of
	// all connections on the machine.
	listenerLifetime = 10 * time.Minute
)

// memory is what the leader knows besides the stored findings. A new leader starts without it.
type memory struct {
	mu sync.Mutex
	// watches is keyed by service ID.
	watches map[string]*watch
}

// watch is the recent past of one service.
type watch struct {
	// observedAt is when its latest check began.
	observedAt time.Time
	// suspects holds when the faults that are not stored yet were first found: those of sites by host, and
	// closed ports under "".
	suspects map[string]time.Time
	// pauses holds the sites that get no requests, by host.
	pauses map[string]pause
	// failed holds the hosts whose latest check found a fault.
	failed map[string]bool
	// mayRecover is set if the service has a fault that its latest change may yet end.
	mayRecover bool
	// listenedAt is when its tasks were last read, if they listened. changedAt is the time of its last change before that.
	listenedAt, changedAt time.Time
}

type pause struct {
	until time.Time
	// after is the answer that began it.
	after answer
}

// pauseOf returns the latest pause of a site, and whether it is in effect.
func (m *memory) pauseOf(o *observation, st site.Site) (p pause, paused bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if w := m.watches[o.GetId()]; w != nil {
		p = w.pauses[st.Host]
	}
	return p, time.Now().Before(p.until)
}

// recallPaused gives each site that got no request the answer that began its pause, with its present certificate.
func (m *memory) recallPaused(o *observation) {
	for _, st := range o.asked {
		handshake, asked := o.answers[st.Host]
		p, paused := m.pauseOf(o, st)
		if !handshake.recalled && (asked || !paused) {
			continue
		}
		a := p.after
		if a.SiteAnswer == nil { // the pause has just ended
			delete(o.answers, st.Host)
			continue
		}
		a.SiteAnswer, a.recalled = proto.CloneOf(a.SiteAnswer), true
		if handshake.GetCertificate() != nil || handshake.GetDefaultCertificate() {
			a.Certificate, a.DefaultCertificate, a.certificateOn = handshake.Certificate, handshake.DefaultCertificate, handshake.certificateOn
		}
		o.answers[st.Host] = a
	}
}

// visits returns the requests for a site. During a pause, that is at most a handshake for its certificate.
func (m *memory) visits(o *observation, st site.Site) []*visit {
	p, paused := m.pauseOf(o, st)
	m.mu.Lock()
	defer m.mu.Unlock()
	repeats := 1
	if w := m.watches[o.GetId()]; w != nil {
		if w.failed[st.Host] && len(o.Tasks) > 1 { // the next request would go to another replica, and hide the fault
			repeats = min(2*len(o.Tasks), maxRepeats)
		}
	}
	hasTLS := p.after.GetCertificate() != nil || p.after.GetDefaultCertificate()
	var visits []*visit
	for _, proxy := range site.EachTask(o.proxies) {
		if !paused || hasTLS && proxy.GetId() == p.after.proxy.GetId() {
			request := proxy.Request(st)
			request.HandshakeOnly = paused
			for range repeats {
				visits = append(visits, &visit{proxy: proxy, request: request})
			}
		}
	}
	return visits
}

// dueForSockets returns the services that have changed, are unsettled, or were not recently seen to listen.
func (m *memory) dueForSockets(all []*observation) []*observation {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(all), func(o *observation) bool {
		w := m.watches[o.GetId()]
		if w == nil || len(w.suspects) > 0 {
			return false
		}
		return w.changedAt.Equal(o.ChangedAt(nil)) && time.Since(w.listenedAt) < listenerLifetime
	})
}

// unsettled returns the IDs of the services that need another check soon.
func (m *memory) unsettled() map[string]bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	ids := map[string]bool{}
	for id, w := range m.watches {
		if len(w.suspects) > 0 || w.mayRecover {
			ids[id] = true
		}
	}
	return ids
}

// keep forgets all services but the given ones.
func (m *memory) keep(ids map[string]bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.watches, func(id string, _ *watch) bool { return !ids[id] })
}

// settle returns the findings to store after an observation. wall is the time of day.
func (m *memory) settle(stored *skep.ServiceFindings, o *observation, wall time.Time) *skep.ServiceFindings {
	m.mu.Lock()
	defer m.mu.Unlock()
	before := m.watches[o.GetId()]
	if before == nil {
		before = &watch{}
	}
	if o.began.Before(before.observedAt) {
		return stored // a round that waited for a hung site was overtaken by the check of a deploy
	}
	w := &watch{observedAt: o.began, suspects: map[string]time.Time{}, pauses: map[string]pause{}, failed: map[string]bool{}}
	m.watches[o.GetId()] = w
	switch {
	case o.closed != nil, o.paused:
	case o.socketsRead:
		w.listenedAt, w.changedAt = time.Now(), o.ChangedAt(nil)
	default:
		w.listenedAt, w.changedAt = before.listenedAt, before.changedAt
	}
	hasLasted := func(key string) bool {
		since, suspected := before.suspects[key]
		if !suspected {
			since = time.Now()
		}
		if time.Since(since) >= verdict.ErrorLimit {
			return true
		}
		w.suspects[key] = since
		return false
	}
	findings := o.applyTo(stored, wall, hasLasted)
	for _, st := range o.Sites {
		w.pauses[st.Host] = before.pauses[st.Host]
		w.failed[st.Host] = o.answers[st.Host].GetFault() != skep.SiteFault_SITE_FAULT_NONE
		switch a, asked := o.answers[st.Host]; {
		case !asked, a.recalled:
		case verdict.Denied(a.SiteAnswer):
			w.pauses[st.Host] = pause{time.Now().Add(backOff), a}
		default: // a deploy has removed the login
			delete(w.pauses, st.Host)
		}
	}
	w.mayRecover = hasFault(findings) && wall.Sub(o.ChangedAt(o.proxies)).Abs() < verdict.ErrorLimit
	return findings
}

func hasFault(findings *skep.ServiceFindings) bool {
	for _, f := range findings.GetSites() {
		if f.GetFault() != skep.SiteFault_SITE_FAULT_NONE || f.GetDefaultCertificateSince() != nil {
			return true
		}
	}
	return findings.GetClosed() != nil
}
