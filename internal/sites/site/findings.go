package site

import (
	"time"

	"skep/api/skep"
	"skep/internal/state"
	"skep/store"
	"skep/store/collection"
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

// RecoveredFrom reports whether a site that has not passed the check of a deploy was seen to work afterwards.
func RecoveredFrom(s *store.Snapshot, d *skep.StackDeploy, service, host string) bool {
	owner, _ := s.Services.Named(service)
	return Stored(s)[owner.GetId()].GetSites()[host].GetRecoveredAt().AsTime().After(d.StartedAt.AsTime())
}
