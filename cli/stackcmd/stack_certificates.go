package stackcmd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"

	"skep/api/skep"
	"skep/cli/output"
	"skep/internal/health/problem"
	"skep/internal/sys/escape"
)

const lookupTimeout = 10 * time.Second

// uncertifiedHosts returns the hosts of some services for which the proxy should have ordered a certificate, and has none.
func uncertifiedHosts(services []*skep.DeployedService, report *skep.CheckSitesResponse) []string {
	ordered := map[string]bool{} // by service name
	for _, s := range services {
		ordered[s.Name] = slices.ContainsFunc(report.GetProblems(), func(p *skep.Problem) bool { return p.Id == problem.SiteCertificate.ID(s.Id) })
	}
	hosts := map[string]bool{}
	for _, st := range report.GetSites() {
		if address, err := url.Parse(st.Url); err == nil && ordered[st.Service] && st.Answer.GetDefaultCertificate() {
			hosts[address.Hostname()] = true
		}
	}
	return output.SortedKeys(hosts)
}

// printRecords shows where the names point, which is the usual reason why an authority issues no certificate.
func (w *deployWatch) printRecords(ctx context.Context, hosts []string) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	for _, host := range hosts {
		fmt.Fprintf(w.Err, "Note: from here, %s has %s and %s\n",
			escape.Line(host), describeRecords(ctx, host, "ip4", "A"), describeRecords(ctx, host, "ip6", "AAAA"))
	}
}

func describeRecords(ctx context.Context, host, network, kind string) string {
	addresses, err := net.DefaultResolver.LookupIP(ctx, network, host+".") // the dot turns off search domains
	if failure, isDNS := errors.AsType[*net.DNSError](err); isDNS && !failure.IsNotFound {
		return "unknown " + kind + " records (the lookup failed)"
	}
	if len(addresses) == 0 {
		return "no " + kind + " record"
	}
	var texts []string
	for _, address := range addresses {
		texts = append(texts, address.String())
	}
	return "the " + kind + " record " + strings.Join(texts, ", ")
}
