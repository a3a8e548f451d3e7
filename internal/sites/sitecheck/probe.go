package sitecheck

import (
	"cmp"
	"time"

	"skep/api/skep"
	"skep/internal/sites/verdict"
	"skep/internal/state"
	"skep/model"
)

// maxUnexplained tells a swarmd that cannot enter containers from one whose connection was lost.
const maxUnexplained = 3

// probe is what one proxy task has answered for a marker.
type probe struct {
	// state is empty until the proxy has shown the marker, or is known to hide it.
	state   state.RouteState
	asking  bool
	askedAt time.Time
	// lacksMarker is set once the proxy has answered that it has no such router.
	lacksMarker bool
	servesSite  bool
	// routed is set once a router has answered as the marker would. A catch-all router can do that too, so the next
	// request is for an unknown host.
	routed bool
	// stalledUntil is when a request last timed out, or found the proxy paused.
	stalledUntil time.Time
	// unreachableSince is when its node began to fail to send the requests, or zero.
	unreachableSince time.Time
	// unexplained counts the failures in a row that have no known cause.
	unexplained int
}

func (p *probe) due(interval time.Duration) bool {
	return p.state == "" && !p.asking && time.Since(p.askedAt) >= interval
}

// note takes a reply. answers has that for the marker, and then any for the site.
func (p *probe) note(answers []*skep.SiteAnswer, err error, now time.Time) {
	p.asking = false
	if len(answers) == 0 {
		p.noteFailure(err, now)
		return
	}
	p.unreachableSince, p.unexplained = time.Time{}, 0
	marker, site := answers[0], answers[1:]
	switch {
	case marker.GetFault() == skep.SiteFault_SITE_FAULT_TIMEOUT:
		p.stalledUntil = now
	case p.routed:
		p.noteUnknownHost(marker)
	case marker.GetFault() != skep.SiteFault_SITE_FAULT_NO_ROUTER:
		p.noteOtherAnswer(marker)
	case len(site) == 0:
		p.lacksMarker = true
	case site[0].GetFault() == skep.SiteFault_SITE_FAULT_NO_ROUTER:
		p.state = state.RouteHidden
	default:
		p.servesSite = true
	}
}

// noteOtherAnswer takes a refused handshake, or the answer of the marker, a catch-all router or the entry point's middleware.
func (p *probe) noteOtherAnswer(a *skep.SiteAnswer) {
	hasNewRouter := p.lacksMarker && verdict.Responded(a)
	if !hasNewRouter && !verdict.FromMarker(a) {
		p.state = state.RouteHidden
		return
	}
	p.routed = true
	p.askedAt = time.Time{} // the next request is due at once
}

func (p *probe) noteUnknownHost(a *skep.SiteAnswer) {
	p.state = state.RouteHidden
	if a.GetFault() == skep.SiteFault_SITE_FAULT_NO_ROUTER {
		p.state = state.RouteShown
	}
}

func (p *probe) noteFailure(err error, now time.Time) {
	kind := model.KindOf(err)
	if kind == model.NotFound { // a backup has paused the container, or it is about to be replaced
		p.stalledUntil = now
		return
	}
	if kind == model.Unknown {
		p.unexplained++
	}
	p.unreachableSince = cmp.Or(p.unreachableSince, p.askedAt)
	cannotAsk := kind == model.Precondition || kind == model.Unimplemented || p.unexplained >= maxUnexplained
	if cannotAsk || now.Sub(p.unreachableSince) >= verdict.SilenceLimit {
		p.state = state.RouteHidden
	}
}
