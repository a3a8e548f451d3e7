package sitecheck

import (
	"slices"
	"time"

	"skep/api/skep"
	"skep/internal/access/redact"
	"skep/internal/sites/site"
	"skep/internal/sites/verdict"
	"skep/store"
	"skep/store/collection"
)

// This file turns an observation into the input of package verdict.

// pastCheck is what the latest deploy that concerns a site has stored about it.
type pastCheck struct {
	baseline *skep.SiteBaseline
	// failedAt is when that deploy began, unless the site has passed its check. running is set until the deploy ends.
	failedAt time.Time
	running  bool
}

// inDoubt reports whether the site has yet to show that it works after that deploy.
func (p pastCheck) inDoubt(f *skep.SiteFinding) bool {
	return p.running || p.failedAt.After(f.GetRecoveredAt().AsTime())
}

// readPast fills in the past checks of the observations.
func readPast(s *store.Snapshot, all []*observation) {
	byName := map[string]*observation{}
	for _, o := range all {
		byName[o.Name()], o.past = o, map[string]pastCheck{}
	}
	deploys := collection.Deploys().All(s)
	slices.SortStableFunc(deploys, func(a, b *skep.StackDeploy) int { return a.StartedAt.AsTime().Compare(b.StartedAt.AsTime()) })
	for _, d := range deploys {
		note := func(service, host string, baseline *skep.SiteBaseline, passed bool) {
			p := pastCheck{baseline: baseline}
			if !passed {
				p.failedAt, p.running = d.StartedAt.AsTime(), d.Phase != skep.StackDeploy_ENDED
			}
			if o := byName[service]; o != nil {
				o.past[host] = p
			}
		}
		for _, st := range d.Sites {
			note(st.Service, st.Host, st.Baseline, false)
		}
		for _, st := range d.CheckedSites {
			note(st.Service, st.Host, st.Baseline, st.Result <= skep.CheckedSite_PASSES)
		}
	}
}

// evidence returns the answers of a site, without a baseline.
func (o *observation) evidence(st site.Site) verdict.Evidence {
	e := verdict.Evidence{Request: st.Request(), Task: o.direct[st.Host], Proxy: o.answers[st.Host].SiteAnswer, Port: o.PortRow(st, o.closed)}
	e.Logins = o.loginSum(st)
	e.UnreachableLogin = o.logins[st.Host].unreachable
	e.BehindTLS = e.Proxy.GetToHttps() && o.BehindTLS(o.snapshot, o.answers[st.Host].proxy, st)
	if len(o.Tasks) == 0 && verdict.Denied(e.Proxy) { // there is nothing behind the login
		e.Proxy = &skep.SiteAnswer{Fault: skep.SiteFault_SITE_FAULT_NO_SERVER}
	}
	// Another service's answer must not fail the deploy of a site that had no visitors to lose.
	endsDeploy, hadRoute := o.judgedID != "", verdict.ProxyResponded(o.past[st.Host].baseline)
	if endsDeploy && !hadRoute && o.captured(st) {
		e.Proxy = nil
	}
	return e
}

// evidenceAtRest returns the evidence for health and status. Once a site has passed a deploy's check, its pages may
// change at any time, so only a named one is still expected.
func (o *observation) evidenceAtRest(st site.Site, stored *skep.SiteFinding) verdict.Evidence {
	e, past := o.evidence(st), o.past[st.Host]
	e.Baseline, e.ProxyMustAnswer = past.baseline, stored.GetAnswered()
	if !past.inDoubt(stored) {
		e.Baseline = verdict.ForAnyPage(past.baseline)
		e.AtRest = true
	}
	e.Port = verdict.Unchecked // a closed port is a problem of its own
	return e
}

// needsTask reports whether a check at rest also asks the task, because the proxy's answer does not settle the matter.
func (o *observation) needsTask(st site.Site, stored *skep.SiteFinding) bool {
	if o.lacksProxy() { // only deploys check such a site
		return false
	}
	past, deployed := o.past[st.Host]
	if !deployed || verdict.TaskDenied(past.baseline) && !past.inDoubt(stored) {
		return false
	}
	return past.inDoubt(stored) || o.evidence(st).NeedsTask()
}

// checkedSite returns the verdict as clients print it. why explains a missing answer of the proxy.
func (o *observation) checkedSite(st site.Site, e verdict.Evidence, why string) *skep.CheckedSite {
	f := verdict.Judge(e)
	checked := &skep.CheckedSite{Service: o.Name(), Host: st.Host, Url: st.Host, Answer: e.Proxy, Text: f.Summary(e.Proxy)}
	if a, asked := o.answers[st.Host]; asked {
		checked.Url = a.proxy.URL(st)
	} else if len(o.proxies) > 0 {
		checked.Url = o.proxies[0].URL(st)
	}
	switch {
	case f.Row.Fails():
		checked.Result = skep.CheckedSite_BROKEN
	case o.captured(st):
		checked.Result, checked.Text = skep.CheckedSite_TOLERATED, "does not get its visitors, because Traefik prefers the rule of another service"
	case e.UnreachableLogin != "":
		checked.Result, checked.Text = skep.CheckedSite_TOLERATED, e.LoginFinding().Summary(e.Proxy)
	case f.Row == verdict.Unchecked && f.Direct:
	case f.Row == verdict.Unchecked:
		checked.Text += ", because " + why
	case o.held && !o.gated:
		checked.Result = skep.CheckedSite_PASSES
	case !verdict.Responded(e.Proxy):
		checked.Text += "; its route was not checked, because " + why
	case e.NeedsTask() && o.taskSilent:
		checked.Text = "has a route, but was not checked further, because the node of its task does not answer"
	default:
		checked.Result = skep.CheckedSite_PASSES
	}
	if checked.Result == skep.CheckedSite_PASSES { // no version of the site is to blame for the tunnel
		checked.Text = o.withTunnelLimits(st, checked.Text)
	}
	if e.UnreachableLogin != "" { // it comes from a label
		checked.Text = redact.NewFinder(o.snapshot).Service(o.GetId()).Text(checked.Text)
	}
	return checked
}

// withTunnelLimits corrects the summary of a site that has passed its check, if the visitors of a tunnel do not reach it.
func (o *observation) withTunnelLimits(st site.Site, summary string) string {
	if slices.ContainsFunc(o.cutOff, func(p site.Proxy) bool { return p.Tunnels(st) }) {
		return "passes its check, but no visitor from outside reaches it, because the tunnel is not connected"
	}
	isServedAsUsual := slices.ContainsFunc(o.proxies, func(p site.Proxy) bool { return !p.LeavesOffTunnel(st) })
	if isServedAsUsual || o.lacksProxy() {
		return summary
	}
	hasPorts := slices.ContainsFunc(o.proxies, func(p site.Proxy) bool { return !p.HasOnlyTunnel() })
	if hasPorts {
		return "is not on the tunnel; on the proxy's own ports, it " + summary
	}
	return "passes its check, but no visitor reaches it, because it is not on the tunnel, and the proxy publishes no port"
}

// captured reports whether the proxy's answer for a site comes from another service.
func (o *observation) captured(st site.Site) bool {
	return slices.ContainsFunc(o.mistakes(), func(m site.Mistake) bool {
		return m.Effect == site.Captured && m.Service.GetId() == o.GetId() && m.SharedHost == st.Name
	})
}

func (o *observation) whyNoAnswer(st site.Site) string {
	switch {
	case o.paused:
		return "its container is paused"
	case o.held:
		return "its visitors are held"
	case o.lacksProxy():
		return noProxy
	case !o.hasProxyTask():
		return "no Traefik service runs on a paired node"
	case o.answers[st.Host].GetFault() == skep.SiteFault_SITE_FAULT_REFUSED:
		return "its proxy closes the connection, as it does if it requires a client certificate"
	}
	return "its proxy does not answer"
}

func (o *observation) hasProxyTask() bool {
	return slices.ContainsFunc(o.proxies, func(p site.Proxy) bool { return p.Task != nil })
}
