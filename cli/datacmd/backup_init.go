package datacmd

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/access/recoveryfile"
	"skep/internal/backup/backupkey"
	"skep/internal/sys/cleantext"
	"skep/internal/sys/escape"
)

type backupInitFlags struct {
	keyOut, envFile, sshKey, keep string
	request                       skep.ConfigureBackupsRequest
}

func newBackupInitCommand(a *command.App) *cobra.Command {
	var f backupInitFlags
	c := &cobra.Command{
		Use: "init REPOSITORY --key-out FILE", Short: "Set up a repository and turn on scheduled backups", Args: command.Arguments(1, 1),
		Long: `Turn on scheduled backups of every volume, every project folder and the swarm's state.
The command creates a restic repository or attaches to an existing one, tests it from
the managers and the nodes with data, and writes the recovery file.

REPOSITORY is s3:https://HOST/BUCKET, sftp:USER@HOST:/PATH, rest:https://HOST/PATH, or the
absolute path of a folder that every node has mounted. The storage may be append-only.

The recovery file is all that you need after losing every machine. Write it outside your
projects. To change the settings or the credentials, or to attach another swarm, run the
command again with the same file.
An existing file must belong to REPOSITORY, and its keys are reused.`,
		Example: `  swarmctl backup init s3:https://s3.example.com/shop --env-file ~/s3.env --key-out ~/recovery.env
  swarmctl backup init sftp:backup@nas:/srv/shop --ssh-key ~/.ssh/backup --key-out ~/recovery.env`,
		RunE: func(c *cobra.Command, args []string) (err error) {
			for _, name := range []string{"key-out", "env-file", "ssh-key", "schedule", "timezone", "keep"} {
				if value, _ := c.Flags().GetString(name); value == "" && (c.Flags().Changed(name) || name == "key-out") {
					return command.UsageError(c, fmt.Errorf("--%s needs a value", name))
				}
			}
			if f.request.Keep, err = parseRetention(f.keep); err != nil {
				return command.UsageError(c, err)
			}
			return WithBackups(a, func(client skep.DataBackupsClient) error { return initBackups(c.Context(), a, client, args[0], &f) })
		},
	}
	c.Flags().StringVar(&f.keyOut, "key-out", "", "Write the recovery `FILE`, or reuse its keys if it exists")
	c.Flags().StringVar(&f.envFile, "env-file", "", "Read the storage's credentials, such as AWS_ACCESS_KEY_ID=…, from `FILE`")
	c.Flags().StringVar(&f.sshKey, "ssh-key", "", "Log in to the SFTP server with the private key in `FILE`")
	c.Flags().StringVar(&f.request.Schedule, "schedule", "", "Back up at the times of a `CRON` expression (default \"0 3 * * *\")")
	c.Flags().StringVar(&f.request.Timezone, "timezone", "", "The `ZONE` of the schedule, such as Europe/Berlin (default UTC)")
	c.Flags().StringVar(&f.keep, "keep", "", "The snapshots to keep, as `RULES` (default \"within=24h,daily=7,weekly=4,monthly=6\")")
	return c
}

func initBackups(ctx context.Context, a *command.App, client skep.DataBackupsClient, location string, f *backupInitFlags) error {
	file, existed, err := f.recoveryFile(location)
	if err != nil {
		return err
	}
	stateKey, err := backupkey.Parse(file.StateKey)
	if err != nil {
		return fmt.Errorf("%s: its key for the swarm's state is damaged", f.keyOut)
	}
	write := func(name string) error {
		return output.CreateFile(name, func(w io.Writer) error { _, err := io.WriteString(w, file.Format()); return err })
	}
	if !existed { // before there is a repository that only this file opens
		if err := write(f.keyOut); err != nil {
			return err
		}
	}
	f.request.Keys = &skep.BackupKeys{Repository: file.Repository, StatePublicKey: stateKey.Recipient().String()}
	r, err := client.ConfigureBackups(ctx, &f.request)
	a.Warn(r.GetWarnings()...)
	if err != nil || len(r.Failures) > 0 {
		return abandonInit(f.keyOut, existed, r, err)
	}
	file.Repository.SshHosts = r.SshHosts
	changed := !storedAs(f.keyOut, file)
	if changed {
		next := f.keyOut + "." + rand.Text()
		if err := write(next); err != nil || os.Rename(next, f.keyOut) != nil {
			return errors.Join(fmt.Errorf("backups are on, but %s lacks the new credentials: make it writable, and run the command again", f.keyOut), err)
		}
	}
	printBackupPlan(a, r.Plan)
	if changed && existed {
		a.Warn(f.keyOut + " has changed, so the copy that you have stored is stale and may no longer open the backups: replace it")
	}
	list, _ := client.ListBackups(ctx, &skep.ListBackupsRequest{}) // the warnings have named the command that repeats this
	adviseOnFolders(ctx, a, list.GetBackups())
	fmt.Fprintf(a.Out, "Keep %s safe, and not on the swarm's machines: no backup can be read without it.\n", escape.Line(f.keyOut))
	fmt.Fprintln(a.Out, "To back up now, run 'swarmctl backup run'.")
	return nil
}

// storedAs reports whether the recovery file with a name has the settings of file, however they are spelled.
func storedAs(name string, file recoveryfile.File) bool {
	text, _ := cleantext.ReadFile(name) // no text is no recovery file
	stored, err := recoveryfile.Parse(text)
	return err == nil && stored.Format() == file.Format()
}

// abandonInit returns the error of a request that changed no settings. It removes a new recovery file only if that is
// certain to open nothing.
func abandonInit(name string, existed bool, r *skep.ConfigureBackupsResponse, err error) error {
	code := status.Code(err)
	refused := code == codes.InvalidArgument || code == codes.FailedPrecondition || code == codes.PermissionDenied || code == codes.Unimplemented
	if err == nil {
		refused, err = !r.Created, errors.New("nothing was changed:\n  "+escape.Lines(strings.Join(r.Failures, "\n  ")))
	}
	switch {
	case existed:
		return err
	case refused:
		_ = os.Remove(name) // a leftover file does no harm
		return err
	}
	return fmt.Errorf("%w\nKeep %s, which has the password of the repository, and run the same command again", err, name)
}

// recoveryFile returns the contents that the recovery file is to have, and whether it exists.
func (f *backupInitFlags) recoveryFile(location string) (file recoveryfile.File, existed bool, _ error) {
	_, err := os.Stat(f.keyOut)
	if existed = !errors.Is(err, fs.ErrNotExist); existed {
		text, err := cleantext.ReadFile(f.keyOut)
		if err == nil {
			file, err = recoveryfile.Parse(text)
		}
		if err == nil && file.Repository.Location != location {
			err = errors.New("it is the recovery file of another repository")
		}
		if err != nil {
			return file, true, fmt.Errorf("%s exists, and %w: choose another name", f.keyOut, err)
		}
	} else {
		key, err := backupkey.Generate()
		if err != nil {
			return file, false, err
		}
		file = recoveryfile.File{StateKey: key.String(), Repository: &skep.BackupRepository{Location: location, Password: rand.Text()}}
	}
	return file, existed, f.readCredentials(file.Repository)
}

func (f *backupInitFlags) readCredentials(r *skep.BackupRepository) error {
	if f.sshKey != "" {
		key, err := cleantext.ReadFile(f.sshKey)
		if err == nil && !strings.Contains(key, "PRIVATE KEY-----") {
			err = errors.New("it is not a private key: use the key file without the .pub suffix")
		}
		if err != nil {
			return fmt.Errorf("--ssh-key: %w", err)
		}
		r.SshKey = strings.ReplaceAll(key, "\r\n", "\n") + "\n"
	}
	if f.envFile == "" {
		return nil
	}
	text, err := cleantext.ReadFile(f.envFile)
	if err == nil {
		r.Env, err = recoveryfile.ParseVariables(text)
	}
	if err == nil && cmp.Or(r.Env[recoveryfile.LocationName], r.Location) != r.Location {
		err = errors.New(recoveryfile.LocationName + " names another repository: remove it, or make it match the REPOSITORY argument")
	}
	if err != nil {
		return fmt.Errorf("--env-file: %w", err)
	}
	r.Password = cmp.Or(r.Env[recoveryfile.PasswordName], r.Password)
	delete(r.Env, recoveryfile.LocationName)
	delete(r.Env, recoveryfile.PasswordName)
	return nil
}

// retentionRule is one rule of --keep.
type retentionRule struct {
	name, unit string
	value      *uint32
}

func retentionRules(k *skep.BackupRetention) []retentionRule {
	return []retentionRule{
		{"within", "h", &k.WithinHours}, {"last", "", &k.Last}, {"hourly", "", &k.Hourly}, {"daily", "", &k.Daily},
		{"weekly", "", &k.Weekly}, {"monthly", "", &k.Monthly}, {"yearly", "", &k.Yearly},
	}
}

// parseRetention returns nil for "".
func parseRetention(text string) (keep *skep.BackupRetention, _ error) {
	const bits = 16
	for item := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' || r == ' ' }) {
		keep = cmp.Or(keep, &skep.BackupRetention{})
		name, value, _ := strings.Cut(item, "=")
		valid := false
		for _, rule := range retentionRules(keep) {
			digits, hasUnit := strings.CutSuffix(value, rule.unit)
			if n, err := strconv.ParseUint(digits, 10, bits); rule.name == name && hasUnit && err == nil && *rule.value == 0 {
				*rule.value, valid = uint32(n), true
			}
		}
		if !valid {
			return nil, fmt.Errorf("--keep has %.40q: write each of last, hourly, daily, weekly, monthly and yearly at most once "+
				"with a number, and within with hours, as in within=48h,daily=14", item)
		}
	}
	return keep, nil
}

func retentionText(keep *skep.BackupRetention) string {
	var items []string
	for _, rule := range retentionRules(keep) {
		if *rule.value > 0 {
			items = append(items, fmt.Sprintf("%s=%d%s", rule.name, *rule.value, rule.unit))
		}
	}
	return strings.Join(items, ",")
}
