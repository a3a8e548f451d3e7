package datacmd

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"skep/api/skep"
	"skep/cli/command"
	"skep/internal/sys/escape"
)

// BackupKeyWarner returns a function that warns if a removed node has had the credentials of the backups, and says how
// to take its access away. It must be obtained before the removal, because the leader forgets a node that is gone.
func BackupKeyWarner(ctx context.Context, a *command.App) func(nodeID, name string) {
	var plan *skep.BackupPlan
	_ = WithBackups(a, func(client skep.DataBackupsClient) error { // Docker's leader has no backups
		r, err := client.GetBackupPlan(ctx, &skep.GetBackupPlanRequest{})
		plan = r.GetPlan()
		return err
	})
	return func(nodeID, name string) {
		had := "has had"
		switch {
		case plan == nil:
			return
		case len(plan.KeyHolders) == 0: // a plan that release 0.4.0 has stored has no list
			had = "may have had"
		case !slices.Contains(plan.KeyHolders, nodeID):
			return
		}
		a.Warn(fmt.Sprintf("node %s %s the credentials of the backups. Unless you trust whoever has that machine now, %s",
			name, had, replaceCredentials(plan.Location)))
	}
}

// replaceCredentials returns the steps for the type of a repository.
func replaceCredentials(location string) string {
	const revoke = "%s, run 'swarmctl backup init %s %s --key-out ~/recovery.env', and revoke the old %s"
	switch {
	case path.IsAbs(location):
		return "make sure that it can no longer mount " + location
	case strings.Contains(location, ":***@"):
		return "change the password at the storage and in RESTIC_REPOSITORY in ~/recovery.env, " +
			`and run '. ~/recovery.env; swarmctl backup init "$RESTIC_REPOSITORY" --key-out ~/recovery.env'`
	case strings.HasPrefix(location, "sftp:"):
		return fmt.Sprintf(revoke, "have the server accept a new key", escape.Argument(location), "--ssh-key FILE", "key")
	}
	return fmt.Sprintf(revoke, "create new ones at the storage", escape.Argument(location), "--env-file FILE", "ones")
}
