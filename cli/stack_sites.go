package cli

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api/skep"
	"skep/internal/text/escape"
)

// siteCheckTimeout exceeds the time for which the leader waits for new tasks and for nodes.
const siteCheckTimeout = time.Minute

// reportSites prints which ports and sites of a converged stack do not work. That changes no exit status.
func (w *deployWatch) reportSites(ctx context.Context) {
	conn, err := w.conn.dial()
	if err != nil {
		return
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
}
