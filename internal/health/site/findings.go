package site

import (
	"time"

	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/collection"
	"skep/store"
)

// maxRenewalMargin leaves Traefik nine days of attempts, as it renews 30 days before the end.
const maxRenewalMargin = 21 * 24 * time.Hour

// Stored returns a copy of the stored findings, by service ID. It is not nil.
func Stored(s *store.Snapshot) map[string]*skep.ServiceFindings {
	findings, _ := collection.SiteFindings().Get(s, state.SiteFindingsKind)
	if findings.GetServices() == nil {
		return map[string]*skep.ServiceFindings{}
	}
	return findings.Services
}

// Overdue reports whether a certificate should have been renewed by now. c may be nil.
func Overdue(c *skep.SiteCertificate, now time.Time) bool {
	end := c.GetNotAfter().AsTime()
	margin := min(end.Sub(c.GetNotBefore().AsTime())/8, maxRenewalMargin)
	return c != nil && now.After(end.Add(-margin))
}

// FaultText says what a visitor gets, such as "502 Bad Gateway".
func FaultText(fault skep.SiteFault) string {
	switch fault {
	case skep.SiteFault_SITE_FAULT_REFUSED:
		return "a closed connection"
	case skep.SiteFault_SITE_FAULT_NO_ROUTER:
		return "Traefik's own 404"
	case skep.SiteFault_SITE_FAULT_NO_SERVER:
		return "Traefik's own 503"
	case skep.SiteFault_SITE_FAULT_BAD_GATEWAY:
		return "502 Bad Gateway"
	case skep.SiteFault_SITE_FAULT_GATEWAY_TIMEOUT:
		return "504 Gateway Timeout"
	case skep.SiteFault_SITE_FAULT_SERVER_ERROR:
		return "500 Internal Server Error"
	}
	return "no answer"
}

// Verdict is what a deploy learns about a site that worked before it. The zero value means that the site passes.
type Verdict struct {
	// Failure describes a lasting fault, and TaskID names a task whose log may explain it.
	Failure, TaskID string
	// Note says why the result is unknown.
	Note string
	// Seen is the answer in short, and Deadline is when a failure has lasted. It is zero while that time does not run.
	Seen     string
	Deadline time.Time
}

// Observer follows the check at the end of a deploy. Its methods are called concurrently.
type Observer interface {
	// Patient reports whether failures do not count at present.
	Patient() bool
	// Saw receives each verdict on the site with an index, before it is final.
	Saw(index int, verdict Verdict)
}
