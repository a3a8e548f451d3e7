package healthreport

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"skep/api/skep"
	"skep/internal/access/redact"
	"skep/internal/health/problem"
	"skep/internal/sites/site"
	"skep/internal/sites/verdict"
	"skep/internal/state"
	"skep/store"
)

const (
	// listenPatience is how long a new task may listen nowhere before that is a warning.
	listenPatience = 2 * time.Minute
	// resolverPatience is the same for a site without a certificate. A DNS challenge takes minutes.
	resolverPatience = 5 * time.Minute
)

// SiteProblems returns the problems that the report would have for some findings of the site checks, the most severe
// first. With restricted, they name nothing of the proxy's stack.
func SiteProblems(now time.Time, s *store.Snapshot, findings map[string]*skep.ServiceFindings, restricted bool) []*skep.Problem {
	h := newCheck(Facts{Now: now, Snapshot: s})
	h.checkSiteFindings(findings, restricted)
	h.hideConfidential()
	slices.SortStableFunc(h.response.Problems, problem.WorstFirst)
	return h.response.Problems
}

func (h *check) checkSites() {
	if h.Snapshot != nil {
		h.checkHostPorts()
		findings := site.Stored(h.Snapshot)
		for _, svc := range site.Services(h.Snapshot) {
			if len(svc.Tasks) == 0 { // its findings are about tasks that have ended
				delete(findings, svc.GetId())
			}
		}
		h.checkSiteFindings(findings, false)
		h.checkRouting()
	}
}

func (h *check) checkSiteFindings(findings map[string]*skep.ServiceFindings, restricted bool) {
	if len(findings) == 0 {
		return
	}
	proxies, finder := site.Proxies(h.Snapshot), redact.NewFinder(h.Snapshot)
	mistakes := sync.OnceValue(func() []site.Mistake {
		return site.Mistakes(h.Snapshot, func(o store.Object) bool { return !restricted || findings[o.GetId()] != nil }, nil)
	})
	allSilent := allSitesTimeOut(findings)
	for _, svc := range site.Services(h.Snapshot) {
		if findings[svc.GetId()] == nil {
			continue
		}
		c := siteCheck{
			check: h, svc: svc, findings: findings[svc.GetId()], proxies: svc.Proxies(h.Snapshot, proxies),
			finder: finder, restricted: restricted, allSilent: allSilent, mistakes: mistakes,
		}
		closed := c.findings.GetClosed()
		if len(svc.Tasks) == 0 {
			closed = nil
		}
		explainsSites := slices.ContainsFunc(closed.GetPorts(), func(port uint32) bool { return slices.Contains(svc.RoutedPorts, port) })
		if closed != nil {
			c.reportClosedPorts(closed, explainsSites)
		} else {
			c.checkBinding()
		}
		if !explainsSites {
			c.checkAnswers()
		}
		if !c.checkStagingCertificates() {
			c.checkSiteCertificates()
		}
	}
}

// siteCheck reports the problems of the ports and sites of one service.
type siteCheck struct {
	*check
	svc        site.Service
	findings   *skep.ServiceFindings
	proxies    []site.Proxy
	finder     *redact.Finder
	restricted bool
	allSilent  bool
	mistakes   func() []site.Mistake
}

// allSitesTimeOut reports whether several services have sites, and no request for any of them gets an answer.
func allSitesTimeOut(findings map[string]*skep.ServiceFindings) bool {
	services := 0
	for _, service := range findings {
		for _, f := range service.GetSites() {
			if f.GetFault() != skep.SiteFault_SITE_FAULT_TIMEOUT {
				return false
			}
		}
		if len(service.GetSites()) > 0 {
			services++
		}
	}
	return services > 1
}

func (c siteCheck) findingOf(st site.Site) *skep.SiteFinding { return c.findings.GetSites()[st.Host] }

// sitesWhere returns the sites that meet a condition. If some of them have answered before, it returns only those.
func (c siteCheck) sitesWhere(condition func(site.Site) bool) (sites []site.Site, answered bool) {
	if len(c.proxies) == 0 {
		return nil, false
	}
	sites = slices.DeleteFunc(slices.Clone(c.svc.Sites), func(st site.Site) bool { return !condition(st) })
	known := slices.DeleteFunc(slices.Clone(sites), func(st site.Site) bool { return !c.findingOf(st).GetAnswered() })
	if len(known) > 0 {
		return known, true
	}
	return sites, false
}

func (c siteCheck) fails(st site.Site) bool {
	return c.findingOf(st).GetFault() != skep.SiteFault_SITE_FAULT_NONE
}

// hosts lists the names of sites. They come from labels, so they may hold a confidential value.
func (c siteCheck) hosts(sites []site.Site) string {
	names := make([]string, len(sites))
	for i, st := range sites {
		names[i] = st.Name
	}
	return c.finder.Service(c.svc.GetId()).Text(someNames(names))
}

func (c siteCheck) reportClosedPorts(closed *skep.ClosedPorts, explainsSites bool) {
	noun, ports := "port", make([]string, len(closed.GetPorts()))
	for i, port := range closed.GetPorts() {
		ports[i] = fmt.Sprint(port)
	}
	if len(ports) > 1 {
		noun = "ports"
	}
	f := finding{
		kind: problem.ServiceNotListening, about: ofService(c.svc.Service),
		what: fmt.Sprintf("service %s does not listen on %s %s", c.svc.Name(), noun, someNames(ports)),
		why:  "its task listens only on " + someNames(closed.GetListening()),
	}
	switch age := c.Now.Sub(closed.GetRunningSince().AsTime()); {
	case slices.ContainsFunc(closed.GetListening(), func(address string) bool { return hidesPort(closed, address) }):
		f.what += " for clients outside its container"
		f.next = verdict.BindToAll + "; " + problem.SkipSiteCheck
		if c.findings.GetBindsHostName() {
			f.next = verdict.SetHostName
		}
	case len(closed.GetListening()) > 0:
		f.next = "correct the port in its ports, x-skep or Traefik labels, or make its program listen there; " + problem.SkipSiteCheck
	case age < listenPatience:
		f.what, f.minor = f.what+" yet", true
		f.why = "its task listens on no TCP port, and may still be starting"
	default:
		f.why = fmt.Sprintf("its task started %s ago, and listens on no TCP port", durationText(age))
	}
	if failing, _ := c.sitesWhere(c.fails); explainsSites && len(failing) > 0 {
		f.why += "; visitors of " + c.hosts(failing) + " get " + verdict.FaultText(c.findingOf(failing[0]))
	}
	c.report(f)
}

func (c siteCheck) checkBinding() {
	if !c.findings.GetBindsHostName() || c.svc.Stopped() {
		return
	}
	c.report(finding{
		kind: problem.BindsHostName, about: ofService(c.svc.Service), next: verdict.SetHostName,
		what: "service " + c.svc.Name() + " is reachable only by chance",
		why:  "it listens on the address of just one of its networks, and its next task may get one that Traefik lacks",
	})
}

// hidesPort reports whether a socket has one of the closed ports, which it then has on an address that clients cannot reach.
func hidesPort(closed *skep.ClosedPorts, socket string) bool {
	address, _ := netip.ParseAddrPort(socket)
	return slices.Contains(closed.GetPorts(), uint32(address.Port()))
}

func (c siteCheck) checkAnswers() {
	failing, answered := c.sitesWhere(c.fails)
	if len(failing) == 0 {
		return
	}
	title := "site %s of service %s does not answer"
	if len(failing) > 1 {
		title = "sites %s of service %s do not answer"
	}
	first := c.findingOf(failing[0])
	f := finding{
		kind: problem.SiteFailing, about: ofService(c.svc.Service), worse: answered,
		what: fmt.Sprintf(title, c.hosts(failing), c.svc.Name()), why: "visitors get " + verdict.FaultText(first),
	}
	f.why += onNodes(first.GetFaultHostnames())
	cause, remedy := c.wiringMistake(failing[0])
	switch {
	case len(c.svc.Tasks) == 0:
		f.why, f.next = f.why+", because no task is ready", problem.ServiceFailing.Remedy(c.svc.Name())
	case first.GetUnreachableLogin() != "":
		login := verdict.Finding{Row: verdict.ServerError, Login: c.finder.Service(c.svc.GetId()).Text(first.GetUnreachableLogin())}
		f.why, f.next = login.Seen(), login.Remedy()
	case cause != "":
		f.why, f.next = f.why+", because "+cause, remedy
	case first.GetFault() == skep.SiteFault_SITE_FAULT_UNEXPECTED_STATUS:
		f.worse, f.next = true, "see 'swarmctl service logs "+c.svc.Name()+"'; "+verdict.StoredRemedy(first)
	case first.GetFault() == skep.SiteFault_SITE_FAULT_SERVER_ERROR:
		f.worse = true
		f.next = "see 'swarmctl service logs " + c.svc.Name() + "'"
	case first.GetUnconfirmed():
		f.what, f.worse = f.what+" yet", false
		f.why += " for now; Traefik needs up to 20 seconds to notice a change"
		if first.GetFault() == skep.SiteFault_SITE_FAULT_TIMEOUT {
			f.why = "it is slow, or Traefik has not noticed a change"
		}
		f.next = "if that lasts, 'swarmctl cluster health' reports it"
	case first.GetFault() == skep.SiteFault_SITE_FAULT_REFUSED:
		f.why += "; Traefik may require a client certificate or the PROXY protocol, or use another port"
		f.next = c.proxyLogs() + "; " + problem.SkipSiteCheck
	case first.GetFault() == skep.SiteFault_SITE_FAULT_NO_ROUTER:
		f.why += "; it has no router for the site, as when a label names an unknown middleware or entry point"
		f.next = c.proxyLogs()
	case first.GetFault() == skep.SiteFault_SITE_FAULT_NO_SERVER:
		f.why += "; it has no server for the site, as when the health check in the labels fails"
		f.next = c.proxyLogs()
	case c.allSilent && !c.restricted:
		f.why += "; no other site answers either, so Traefik itself may hang"
		f.next = c.proxyLogs() + ", and restart it with 'swarmctl service restart " + c.proxies[0].Name() + "'"
	default:
		f.why += "; its program may hang or fail, or the network between the nodes may be broken"
	}
	c.report(f)
}

// onNodes names the nodes whose proxy tasks have a problem that the other tasks lack.
func onNodes(hostnames []string) string {
	if len(hostnames) == 0 {
		return ""
	}
	return " on " + someNames(hostnames)
}

// orderAgain is needed because Traefik does not repeat a failed order until its routes change.
func (c siteCheck) orderAgain() string {
	if c.restricted {
		return "then have Traefik restarted, so that it orders the certificate again"
	}
	return "then make Traefik order the certificate again with 'swarmctl service restart " + c.proxies[0].Name() + "'"
}

func (c siteCheck) proxyLogs() string {
	if c.restricted {
		return "see Traefik's log"
	}
	return "see 'swarmctl service logs " + c.proxies[0].Name() + "'"
}

// checkSiteCertificates reports the certificates that are overdue, or else those that a resolver has not supplied.
func (c siteCheck) checkSiteCertificates() {
	overdue := func(st site.Site) bool { return site.Overdue(c.findingOf(st).GetCertificate(), c.Now) }
	missing := func(st site.Site) bool {
		hasResolver := slices.ContainsFunc(c.proxies, func(p site.Proxy) bool { return p.HasResolver(st) })
		return c.findingOf(st).GetDefaultCertificateSince() != nil && hasResolver && !c.fails(st)
	}
	f, remedy := finding{kind: problem.SiteCertificate, about: ofService(c.svc.Service)}, problem.SiteCertificate.Remedy("")
	if sites, answered := c.sitesWhere(overdue); len(sites) > 0 {
		end := func(st site.Site) time.Time { return c.findingOf(st).GetCertificate().GetNotAfter().AsTime() }
		first := end(slices.MinFunc(sites, func(a, b site.Site) int { return end(a).Compare(end(b)) }))
		sites = slices.DeleteFunc(sites, func(st site.Site) bool { return !end(st).Equal(first) })
		certificate := "the certificate of " + c.hosts(sites) + onNodes(c.findingOf(sites[0]).GetCertificateHostnames())
		f.what, f.minor = certificate+" has expired", !answered
		f.why = "it was not renewed, so browsers refuse the site"
		if left := first.Sub(c.Now); left > 0 {
			f.what = certificate + " expires in " + durationText(left)
			f.why = "it should have been renewed by now"
		}
		remedy += `; behind Cloudflare, turn off "Always Use HTTPS", which sends the HTTP challenge to port 443`
	} else if sites, answered := c.sitesWhere(missing); len(sites) > 0 {
		hasWaited := func(st site.Site) bool {
			return c.Now.Sub(c.findingOf(st).GetDefaultCertificateSince().AsTime()) >= resolverPatience
		}
		f.what = "Traefik has no certificate for " + c.hosts(sites) + onNodes(c.findingOf(sites[0]).GetCertificateHostnames())
		f.why = "none has been issued, so it serves its default certificate, which browsers refuse"
		if f.minor = !answered || !slices.ContainsFunc(sites, hasWaited); f.minor {
			f.what += " yet"
		}
	} else {
		return
	}
	if c.proxies[0].UsesOnlyDNSChallenge() {
		remedy = "check that the proxy's token may edit the name's DNS records"
		if !c.restricted {
			remedy += " (to replace the token, edit its file in the proxy's folder, usually dns-token or dns.env, and run 'swarmctl up' there)"
		}
	}
	f.next = c.proxyLogs() + "; " + remedy + "; " + c.orderAgain()
	c.report(f)
}

// checkStagingCertificates reports the certificates of the staging authority, and whether there are any.
func (c siteCheck) checkStagingCertificates() bool {
	sites, answered := c.sitesWhere(func(st site.Site) bool { return c.findingOf(st).GetCertificate().GetStaging() })
	if len(sites) == 0 {
		return false
	}
	c.report(finding{
		kind: problem.SiteCertificate, about: ofService(c.svc.Service), minor: !answered, next: c.replaceCertificates(),
		what: "browsers refuse the certificate of " + c.hosts(sites) + onNodes(c.findingOf(sites[0]).GetCertificateHostnames()),
		why:  "it is from the staging authority of Let's Encrypt, and Traefik keeps it even after a change of the authority",
	})
	return true
}

// replaceCertificates returns the steps that make each task of the proxy order all its certificates again.
func (c siteCheck) replaceCertificates() string {
	if c.restricted {
		return "have the proxy's certificates replaced; 'swarmctl cluster health' shows an admin the commands"
	}
	proxy := c.proxies[0]
	var steps []string
	if proxy.MayOrderFromStaging() {
		steps = append(steps, "remove any staging caserver from the proxy's options, and deploy it")
	}
	files := "PATH/acme.json"
	if known := proxy.CertificateFiles(); len(known) > 0 {
		files = strings.Join(known, " ")
	}
	targets := []string{proxy.Name()}
	if tasks := site.EachTask(c.proxies[:1]); len(tasks) > 1 {
		targets = nil
		for _, p := range tasks {
			targets = append(targets, proxy.Name()+"."+state.NodeName(p.Machine.Engine))
		}
	}
	var commands []string
	for _, target := range targets {
		commands = append(commands, "swarmctl service exec "+target+" -- rm "+files)
	}
	commands = append(commands, "swarmctl service restart "+proxy.Name())
	steps = append(steps, "order all certificates again with '"+strings.Join(commands, " && ")+"'")
	return strings.Join(steps, "; then ")
}
