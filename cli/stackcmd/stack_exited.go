package stackcmd

import (
	"context"
	"slices"

	"skep/api/skep"
	"skep/internal/stack/deploy"
	"skep/internal/stack/remark"
)

// exitNotes names the services that have exited with status 0, unless they had done so in the previous deploy too, as
// a script that seeds a database does. The exit is a warning only if it follows an update.
func (w *deployWatch) exitNotes(ctx context.Context, d *skep.StackDeploy) []remark.Remark {
	if !slices.ContainsFunc(d.Services, deploy.HasExited) {
		return nil
	}
	previous := lastSuccess(w.StoredDeploys(ctx, w.stack), func(o *skep.StackDeploy) bool {
		return o.Id != d.Id && !o.Rollback && !o.Options.GetDetach()
	})
	exitedBefore := map[string]bool{}
	for _, s := range previous.GetServices() {
		exitedBefore[s.Name] = deploy.HasExited(s)
	}
	var notes []remark.Remark
	for _, s := range d.Services {
		if deploy.HasExited(s) && !exitedBefore[s.Name] {
			note := remark.AboutService(remark.Exited, s.Name, s.Reason)
			if s.Action != skep.StackChange_UPDATE {
				note.Severity = remark.Note
			}
			notes = append(notes, note)
		}
	}
	return notes
}
