package healthreport

import (
	"maps"
	"slices"
	"strings"

	"skep/api"
	"skep/internal/health/problem"
	"skep/internal/sites/site"
	"skep/internal/state"
	"skep/store"
)

// checkRouting reports the first mistake in the routes of each service, and the sites that get no requests.
func (h *check) checkRouting() {
	mistakes := map[*api.Service][]site.Mistake{}
	for _, m := range site.Mistakes(h.Snapshot, func(store.Object) bool { return true }, nil) {
		if !state.SiteCheckOff(m.Service.GetSpec()) {
			mistakes[m.Service] = append(mistakes[m.Service], m)
		}
	}
	unchecked := site.Unchecked(h.Snapshot)
	byName := func(a, b *api.Service) int { return strings.Compare(store.NameOf(a), store.NameOf(b)) }
	for _, svc := range slices.SortedFunc(maps.Keys(mistakes), byName) {
		firstCertain := slices.IndexFunc(mistakes[svc], func(m site.Mistake) bool { return !m.MayBeIntended })
		m := mistakes[svc][max(firstCertain, 0)]
		if failing := h.find(problem.SiteFailing.ID(svc.GetId())); strings.Contains(failing.GetWhy(), m.Cause) {
			if !m.MayBeIntended {
				failing.Severity = problem.SiteFailing.Worst() // even if the site has never answered
			}
			continue
		}
		h.report(finding{
			kind: problem.ServiceMisrouted, about: ofService(svc), minor: m.MayBeIntended,
			what: "service " + store.NameOf(svc) + " has a routing mistake", why: m.Cause, next: m.Remedy + "; " + problem.SkipSiteCheck,
		})
	}
	for _, svc := range slices.SortedFunc(maps.Keys(unchecked), byName) {
		h.report(finding{
			kind: problem.SiteUnchecked, about: ofService(svc),
			what: "a site of service " + store.NameOf(svc) + " is not checked", why: unchecked[svc],
		})
	}
}

// wiringMistake returns what is wrong in the specs, if that can cause the fault of a site.
func (c siteCheck) wiringMistake(st site.Site) (cause, remedy string) {
	for _, m := range c.mistakes() {
		if m.Service.GetId() == c.svc.GetId() && m.Explains(st, c.findingOf(st).GetFault()) {
			return m.Cause, m.Remedy
		}
	}
	return "", ""
}
