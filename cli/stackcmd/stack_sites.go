package stackcmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api/skep"
	"skep/cli/output"
	"skep/internal/health/problem"
	"skep/internal/sys/escape"
)

// siteCheckTimeout exceeds the time for which the leader waits for new tasks and for nodes.
const siteCheckTimeout = time.Minute

// reportSites prints which ports and sites of a converged stack do not work. Its result may be nil.
func (w *deployWatch) reportSites(ctx context.Context, d *skep.StackDeploy) *skep.CheckSitesResponse {
	conn, err := w.Conn.Dial()
	if err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, siteCheckTimeout)
	defer cancel()
	deadline, _ := ctx.Deadline()
	var r *skep.CheckSitesResponse
	output.ReportWhile(w.reporter, output.Step{Text: "checking its ports and sites", Timeout: deadline}, func() {
		r, err = skep.NewSiteChecksClient(conn).CheckSites(ctx, &skep.CheckSitesRequest{Stack: w.stack})
	})
	if code := status.Code(err); code != codes.OK && code != codes.Unimplemented { // Docker's leader checks nothing
		fmt.Fprintln(w.Err, "Note: the ports and sites of the stack were not checked:", escape.Line(status.Convert(err).Message()))
	}
	for _, p := range r.GetProblems() {
		isOldBinding := func(s *skep.DeployedService) bool { return !s.Changed && p.Id == problem.BindsHostName.ID(s.Id) }
		if slices.ContainsFunc(d.Services, isOldBinding) {
			continue
		}
		hasVerdict := func(s *skep.DeployedService) bool {
			return s.Id == p.ServiceId && slices.Contains(toleratedServices(d), s.Name)
		}
		if problem.AboutSite(p) && slices.ContainsFunc(d.Services, hasVerdict) {
			continue
		}
		label := "Warning:"
		if p.Severity < skep.Problem_WARNING {
			label = "Note:"
		}
		fmt.Fprintln(w.Err, label, escape.Line(p.What+": "+p.Why+"; "+p.Next))
	}
	return r
}

// printSites prints the verdicts that a deploy has stored, and those of the report on any other site.
func (w *deployWatch) printSites(ctx context.Context, d *skep.StackDeploy, report *skep.CheckSitesResponse) {
	w.printRecords(ctx, uncertifiedHosts(d.Services, report))
	sites := slices.Clone(d.CheckedSites)
	for _, st := range report.GetSites() {
		isStored := func(stored *skep.CheckedSite) bool { return stored.Service == st.Service && stored.Host == st.Host }
		if !slices.ContainsFunc(d.CheckedSites, isStored) {
			sites = append(sites, st)
		}
	}
	for _, line := range siteLines(sites) {
		w.say("%s", line)
	}
	for _, name := range toleratedServices(d) {
		w.Warn("a site of service " + name + " does not work; 'swarmctl status' shows when it does")
	}
}

// toleratedServices returns the services whose sites do not work, but have not failed d.
func toleratedServices(d *skep.StackDeploy) []string {
	names := map[string]bool{}
	for _, st := range d.CheckedSites {
		if st.Result == skep.CheckedSite_TOLERATED {
			names[st.Service] = true
		}
	}
	return output.SortedKeys(names)
}

// siteLines returns a sentence for each site, the failing ones first.
func siteLines(sites []*skep.CheckedSite) (lines []string) {
	worstFirst := func(a, b *skep.CheckedSite) int {
		return cmp.Or(cmp.Compare(b.Result, a.Result), cmp.Compare(a.Url, b.Url))
	}
	for _, st := range slices.SortedFunc(slices.Values(sites), worstFirst) {
		lines = append(lines, escape.Line(siteText(st))+".")
	}
	return slices.Compact(lines)
}

func siteText(st *skep.CheckedSite) string {
	return st.Url + " " + st.Text
}
