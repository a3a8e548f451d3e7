package cli

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api/skep"
	"skep/internal/health/problem"
	"skep/internal/health/site"
	"skep/internal/text/escape"
)

// siteCheckTimeout exceeds the time for which the leader waits for new tasks and for nodes.
const siteCheckTimeout = time.Minute

// reportSites prints which ports and sites of a converged stack do not work. Its result may be nil.
func (w *deployWatch) reportSites(ctx context.Context) *skep.CheckSitesResponse {
	conn, err := w.conn.dial()
	if err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, siteCheckTimeout)
	defer cancel()
	deadline, _ := ctx.Deadline()
	var r *skep.CheckSitesResponse
	reportWhile(w.reporter, step{text: "checking its ports and sites", timeout: deadline}, func() {
		r, err = skep.NewSiteChecksClient(conn).CheckSites(ctx, &skep.CheckSitesRequest{Stack: w.stack})
	})
	if code := status.Code(err); code != codes.OK && code != codes.Unimplemented { // older managers check nothing
		fmt.Fprintln(w.Err, "Note: the ports and sites of the stack were not checked:", escape.Line(status.Convert(err).Message()))
	}
	for _, p := range r.GetProblems() {
		label := "Warning:"
		if p.Severity < skep.Problem_WARNING {
			label = "Note:"
		}
		fmt.Fprintln(w.Err, label, escape.Line(p.What+": "+p.Why+"; "+p.Next))
	}
	return r
}

// errBrokenSite fails an up whose site cannot work. The leader lets that pass if the site has not worked before either.
// A site that may only be starting comes with no warning.
func errBrokenSite(d *skep.StackDeploy, checked *skep.CheckSitesResponse) error {
	warned := map[string]bool{} // by service ID
	for _, p := range checked.GetProblems() {
		if kind, _ := problem.KindOf(p.Id); kind != problem.SiteCertificate && p.Severity >= skep.Problem_WARNING {
			warned[p.ServiceId] = true
		}
	}
	for _, st := range checked.GetSites() {
		explained := slices.ContainsFunc(d.Services, func(s *skep.DeployedService) bool { return s.Name == st.Service && warned[s.Id] })
		if explained && st.Answer.GetFault() != skep.SiteFault_SITE_FAULT_NONE {
			return exitf(ExitFailed, "%s does not work; see the warnings above. Nothing was undone.", st.Url)
		}
	}
	return nil
}

// describeAnswer continues a sentence that begins with a site. a may be nil.
func describeAnswer(a *skep.SiteAnswer) string {
	switch {
	case a.GetFault() != skep.SiteFault_SITE_FAULT_NONE:
		return "does not work yet: visitors get " + site.FaultText(a.Fault)
	case a.GetStatus() == 0:
		return "was not checked"
	case a.Status >= http.StatusBadRequest:
		return strings.TrimSpace(fmt.Sprintf("answers with %d %s", a.Status, http.StatusText(int(a.Status))))
	case a.DefaultCertificate:
		return "is up, but has no certificate yet"
	}
	return "is up"
}
