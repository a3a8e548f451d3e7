package dashboard

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"skep/api/skep"
	"skep/internal/sites/site"
	"skep/internal/sites/verdict"
)

type siteRow struct {
	// URL is empty if the site has no proxy, or if a part of its host is hidden.
	Host, URL string
	Service   link
	State     badge
	// Certificate has a text if something is wrong with it. CertificateEnd is empty if it is unknown.
	Certificate    badge
	CertificateEnd string
}

// siteRows returns the first sites, the failing ones first and then by host, and the number of others.
func siteRows(r request, redactors redactors) ([]siteRow, int) {
	findings, proxies := site.Stored(r.snapshot), site.Proxies(r.snapshot)
	var rows []siteRow
	for _, svc := range site.Services(r.snapshot) {
		near := svc.Proxies(r.snapshot, proxies)
		for _, st := range svc.Sites {
			f := findings[svc.GetId()].GetSites()[st.Host]
			row := siteRow{
				Host:    clip(redactors.of(svc.GetId()).redact(st.Name), maxNameLen),
				Service: link{clip(svc.Name(), maxNameLen), servicePath(svc.GetId())},
				State:   siteBadge(svc, f, near), Certificate: certificateBadge(f, r.now),
			}
			if row.Host == st.Name && len(near) > 0 {
				row.URL = near[0].URL(st)
			}
			if c := f.GetCertificate(); c != nil {
				row.CertificateEnd = timestamp(c.GetNotAfter().AsTime())
			}
			rows = append(rows, row)
		}
	}
	slices.SortStableFunc(rows, func(a, b siteRow) int {
		rank := map[tone]int{toneBad: -2, toneWarning: -1}
		return cmp.Or(rank[a.State.Tone]-rank[b.State.Tone], strings.Compare(a.Host, b.Host))
	})
	return head(rows, rowsPerPage)
}

func siteBadge(svc site.Service, f *skep.SiteFinding, proxies []site.Proxy) badge {
	switch {
	case svc.Stopped():
		return badge{"stopped", toneIdle}
	case len(svc.Tasks) == 0:
		return badge{"no running task", toneBad}
	case !slices.ContainsFunc(proxies, func(p site.Proxy) bool { return p.Task != nil }):
		return badge{"no Traefik on a paired node", toneIdle}
	case f.GetFault() != skep.SiteFault_SITE_FAULT_NONE && f.GetAnswered():
		return badge{verdict.FaultText(f), toneBad}
	case f.GetFault() != skep.SiteFault_SITE_FAULT_NONE:
		return badge{verdict.FaultText(f), toneWarning}
	case f.GetAnswered():
		return badge{"answers", toneGood}
	}
	return badge{"not checked yet", toneIdle}
}

func certificateBadge(f *skep.SiteFinding, now time.Time) badge {
	switch c := f.GetCertificate(); {
	case f.GetDefaultCertificateSince() != nil:
		return badge{"Traefik's default", toneWarning}
	case c.GetStaging():
		return badge{"staging authority", toneBad}
	case !site.Overdue(c, now):
		return badge{}
	case now.After(c.GetNotAfter().AsTime()):
		return badge{"expired", toneBad}
	}
	return badge{"not renewed", toneWarning}
}
