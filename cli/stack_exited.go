package cli

import (
	"context"
	"slices"

	"skep/api/skep"
	"skep/internal/workload/converge"
)

func hasExited(s *skep.DeployedService) bool { return s.Finished && s.Reason == converge.AllExited }

// exitNotes names the services that have exited with status 0, unless they had done so in the previous deploy too, as
// a script that seeds a database does. The exit is a warning only if it follows an update.
func (w *deployWatch) exitNotes(ctx context.Context, d *skep.StackDeploy) []objectNote {
	if !slices.ContainsFunc(d.Services, hasExited) {
		return nil
	}
	previous := lastSuccess(w.storedDeploys(ctx, w.stack), func(o *skep.StackDeploy) bool {
		return o.Id != d.Id && !o.Rollback && !o.Options.GetDetach()
	})
	exitedBefore := map[string]bool{}
	for _, s := range previous.GetServices() {
		exitedBefore[s.Name] = hasExited(s)
	}
	var notes []objectNote
	for _, s := range d.Services {
		if hasExited(s) && !exitedBefore[s.Name] {
			note := serviceNote(s.Name, s.Reason)
			note.neutral = s.Action != skep.StackChange_UPDATE
			notes = append(notes, note)
		}
	}
	return notes
}
