package healthreport

import (
	"fmt"
	"time"

	"skep/internal/data/claims"
	"skep/internal/data/copiedfiles"
	"skep/internal/health/problem"
	"skep/internal/state"
)

// copyPatience leaves the time to edit a file and deploy it. Until then, a stale copy is only a note.
const copyPatience = time.Hour

// checkCopies reports the files on nodes that differ from the copies that services use.
func (h *check) checkCopies() {
	s := h.Snapshot
	if s == nil {
		return
	}
	x := claims.NewIndex(s)
	var found []finding
	for _, m := range claims.Paired(s) {
		report := x.Inventory(m.Engine.GetId()).GetReport()
		if len(report.GetStaleCopies()) == 0 {
			continue
		}
		for _, w := range copiedfiles.WatchedOn(s, m.Engine.GetId()) {
			since := w.DiffersSince(report)
			if since == nil {
				continue
			}
			stack, files := w.Origin.Stack, w.Origin.Options.Files
			about := ofStack(stack)
			about.object = w.ID
			found = append(found, finding{
				kind: problem.StaleCopy, about: about, minor: h.Now.Sub(since.AsTime()) < copyPatience,
				what: fmt.Sprintf("%.200s on node %s differs from the copy that stack %s uses", w.Path, state.NodeName(m.Engine), stack),
				why:  "no reload renews the copy",
				next: fmt.Sprintf("to apply the file, run '%s' in %.200s on that node", copiedfiles.RefreshCommand(stack, files), files.Folder),
			})
		}
	}
	h.reportSome(found, "more files differ from their deployed copies", "no reload renews a copy")
}
