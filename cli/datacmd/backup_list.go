package datacmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/backup/coverage"
)

var errNoBackups = errors.New("the swarm has no backup repository: an admin can choose one with 'swarmctl backup init'")

func newBackupListCommand(a *command.App) *cobra.Command {
	var all bool
	c := &cobra.Command{
		Use: "ls [VOLUME]", Aliases: []string{"list"}, Short: "List the last good backup of all data, or the snapshots of a volume",
		Args: command.Arguments(0, 1),
		Long: `List the last good backup of every volume and folder, and of the swarm's state.
Each writable mount that is not saved is listed with the reason.

With the name of a volume or the path of a folder, list its snapshots in the repository.
The DATA column identifies the data, and stays the same after a move or a restore.
REVISION is the revision that the data's stack had at the time.`,
		Example: "  swarmctl backup ls\n  swarmctl backup ls shop_data",
		RunE: func(c *cobra.Command, args []string) error {
			return WithBackups(a, func(client skep.DataBackupsClient) error {
				switch {
				case len(args) == 1 && (all || args[0] == ""):
					return command.UsageError(c, errors.New("give either the name of a volume or --all"))
				case len(args) == 1:
					name, err := FindDataName(c.Context(), a, args[0])
					if err != nil {
						return err
					}
					return listSnapshots(c.Context(), a, client, name)
				case all:
					return listSnapshots(c.Context(), a, client, "")
				}
				return listBackups(c.Context(), a, client)
			})
		},
	}
	c.Flags().BoolVarP(&all, "all", "a", false, "List the snapshots of all data, including removed volumes")
	return c
}

func listBackups(ctx context.Context, a *command.App, client skep.DataBackupsClient) error {
	r, err := client.ListBackups(ctx, &skep.ListBackupsRequest{})
	switch {
	case err != nil:
		return err
	case !r.Configured:
		return errNoBackups
	case a.Format == "json":
		return output.WriteJSONArray(a.Out, r.Backups)
	}
	defer adviseOnFolders(ctx, a, r.Backups)
	return output.PrintTable(a.Console, r.Backups, []output.Column[*skep.DataBackup]{
		{Title: "NAME", Value: (*skep.DataBackup).GetName},
		{Title: "NODE", Value: (*skep.DataBackup).GetHostname},
		{Title: "LAST GOOD", Value: func(b *skep.DataBackup) string { return cmp.Or(output.Age(time.Now(), b.SavedAt), "never") }},
		{Title: "SIZE", Value: func(b *skep.DataBackup) string {
			if b.SavedAt == nil {
				return ""
			}
			return output.BytesText(int64(b.SizeBytes))
		}},
		{Title: "METHOD", Value: backupMethod},
		{Title: "STATUS", Value: backupStatus},
	})
}

func backupStatus(b *skep.DataBackup) string {
	switch {
	case b.CoveredBy != "":
		return "covered by " + b.CoveredBy
	case b.Exempt != "":
		return "not saved: " + b.Exempt
	case b.Obstacle != "":
		return "cannot be saved: " + b.Obstacle
	case b.Error != "":
		return "failed: " + b.Error
	case b.Overdue:
		return "overdue"
	case b.Suspect:
		return "may be damaged: run 'swarmctl backup run'"
	case b.Warning != "":
		return b.Warning
	case crashText(b.Context) != "":
		return crashText(b.Context)
	case b.SavedAt == nil:
		return "waits for the next run"
	}
	return "ok"
}

// crashText says that a backup was made while a service crashed, and names the one from before. Otherwise it is "".
func crashText(c *skep.BackupContext) string {
	if len(c.GetCrashing()) == 0 {
		return ""
	}
	text := "saved while " + strings.Join(c.Crashing, " and ") + " was crashing"
	if c.BeforeCrash != "" {
		text += fmt.Sprintf("; the last snapshot from before is %.8s", c.BeforeCrash)
	}
	return text
}

// snapshotRevision returns the revision of the stack that has used the data. If several have, each is named.
func snapshotRevision(s *skep.BackupSnapshot) string {
	stacks := s.Context.GetStacks()
	return output.JoinAll(stacks, func(stack *skep.BackedUpStack) string {
		if len(stacks) > 1 {
			return fmt.Sprintf("%s %d", stack.Name, stack.Revision)
		}
		return strconv.FormatUint(stack.Revision, 10)
	})
}

// snapshotNote says what matters for the choice of a snapshot, the worst first.
func snapshotNote(s *skep.BackupSnapshot) string {
	var notes []string
	if text := crashText(s.Context); text != "" {
		notes = append(notes, text)
	}
	if slices.ContainsFunc(s.Context.GetStacks(), (*skep.BackedUpStack).GetAfterFailedRollback) {
		notes = append(notes, "after a failed rollback")
	}
	if slices.ContainsFunc(s.Context.GetStacks(), (*skep.BackedUpStack).GetDiffers) {
		notes = append(notes, "the stack differed from its revision")
	}
	if s.Context.GetUpdateOf() != "" {
		notes = append(notes, "before an update")
	}
	return strings.Join(notes, "; ")
}

func listSnapshots(ctx context.Context, a *command.App, client skep.DataBackupsClient, name string) error {
	r, err := client.ListSnapshots(ctx, &skep.ListSnapshotsRequest{Name: name})
	switch {
	case err != nil:
		return err
	case len(r.Snapshots) == 0 && name != "":
		return command.Exitf(command.ExitNotFound, "the repository has no snapshot of %.200q; 'swarmctl backup ls --all' lists what it has", name)
	case a.Format == "json":
		return output.WriteJSONArray(a.Out, r.Snapshots)
	}
	columns := []output.Column[*skep.BackupSnapshot]{
		{Title: "SNAPSHOT", Value: func(s *skep.BackupSnapshot) string { return fmt.Sprintf("%.8s", s.Id) }},
		{Title: "TIME", Value: func(s *skep.BackupSnapshot) string { return output.TimeInZone(s.Time, nil) }},
		{Title: "NODE", Value: (*skep.BackupSnapshot).GetHostname},
		{Title: "SIZE", Value: snapshotSize},
		{Title: "METHOD", Value: func(s *skep.BackupSnapshot) string { return coverage.MethodName(s.Method) }},
		{Title: "DATA", Value: func(s *skep.BackupSnapshot) string { return fmt.Sprintf("%.8s", s.DataId) }},
	}
	if slices.ContainsFunc(r.Snapshots, func(s *skep.BackupSnapshot) bool { return snapshotRevision(s) != "" }) {
		columns = slices.Insert(columns, 2, output.Column[*skep.BackupSnapshot]{Title: "REVISION", Value: snapshotRevision})
	}
	if slices.ContainsFunc(r.Snapshots, func(s *skep.BackupSnapshot) bool { return snapshotNote(s) != "" }) {
		columns = append(columns, output.Column[*skep.BackupSnapshot]{Title: "NOTE", Value: snapshotNote})
	}
	if slices.ContainsFunc(r.Snapshots, (*skep.BackupSnapshot).GetForeign) {
		columns = append(columns, output.Column[*skep.BackupSnapshot]{Title: "MADE BY", Value: func(s *skep.BackupSnapshot) string {
			if s.Foreign {
				return "another swarm"
			}
			return ""
		}})
	}
	if name == "" {
		columns = slices.Insert(columns, 1, output.Column[*skep.BackupSnapshot]{Title: "NAME", Value: (*skep.BackupSnapshot).GetName})
	}
	return output.PrintTable(a.Console, r.Snapshots, columns)
}

// snapshotSize returns "" if the size is unknown.
func snapshotSize(s *skep.BackupSnapshot) string {
	if s.SizeBytes == nil {
		return ""
	}
	return coverage.SizeText(*s.SizeBytes)
}
