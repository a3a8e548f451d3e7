package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"skep/internal/access/recoveryfile"
	"skep/internal/machine/hostsetup"
	"skep/internal/sys/cleantext"
	"skep/internal/sys/escape"
	"skep/node"
)

// backupKeyVariable is the environment variable that may hold the backup key.
const backupKeyVariable = "SWARM_BACKUP_KEY"

func restoreCommand() *cobra.Command {
	var stateDir, keyFile, snapshot string
	var options node.RestoreOptions
	c := &cobra.Command{
		Use:   "restore FILE",
		Short: "Create a manager's state directory from a backup",
		Long: `Verify a file from 'swarmctl cluster backup' and create a state directory in which
the manager that took the backup is the only manager. Then stop all old managers and
start swarmd at the address of one of them. Workers reconnect and keep their tasks.

On a surviving worker of that swarm, stop swarmd first. The worker then becomes the
manager and keeps its data, unless one of the old managers still answers.

The key is read from --key-file, $` + backupKeyVariable + ` or a terminal prompt. If FILE
is -, the backup is read from standard input. If the swarm uses autolock, the unlock
key is printed on standard output.

FILE may also be the recovery file from 'swarmctl backup init', which has its key. The
latest state is then read from the backup repository, and the swarm keeps the file's
location and credentials. Users and tokens that were withdrawn later stay withdrawn.`,
		Example: "  swarmd restore swarm.backup --key-file backup.key\n  swarmd restore ~/recovery.env",
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) != 1 {
				return errors.New("restore takes one argument, the backup file\nSee 'swarmd restore --help'")
			}
			return nil
		},
		RunE: func(c *cobra.Command, args []string) error {
			in := c.InOrStdin()
			if args[0] != "-" {
				file, err := os.Open(args[0])
				if err != nil {
					return err
				}
				defer file.Close()
				in = file
			}
			file := bufio.NewReader(in)
			var key string
			var images restoreImages
			var err error
			recovering := recoveryfile.Resembles(file)
			switch in = file; {
			case recovering:
				recovery, err := fetchState(c.Context(), file, snapshot, c.ErrOrStderr())
				if err != nil {
					return fmt.Errorf("restore %s: %w", args[0], err)
				}
				in, key, images = recovery.state, recovery.file.StateKey, recovery.images
				options.Repository, options.Withdrawals = recovery.file.Repository, recovery.withdrawals
			case snapshot != "":
				return errors.New("--snapshot applies only to a recovery file")
			default:
				if key, err = backupKey(keyFile, c.ErrOrStderr()); err != nil {
					return err
				}
			}
			r, err := node.RestoreWith(c.Context(), node.Config{StateDir: stateDir}, in, key, options)
			if err != nil {
				return fmt.Errorf("restore %s: %w", args[0], err)
			}
			printRestored(c.OutOrStdout(), c.ErrOrStderr(), r, options.Drill, recovering, snapshot)
			if recovering {
				if err := images(stateDir); err != nil {
					return fmt.Errorf("the state is restored, but not its shipped images: %s; restore into an empty directory again, "+
						"or deploy their stacks again", escape.Line(err.Error()))
				}
			}
			return nil
		},
	}
	c.Flags().StringVarP(&stateDir, "state-dir", "d", defaultStateDir, "`DIR` to restore into; it must be empty, missing, or that of a surviving worker")
	c.Flags().StringVar(&keyFile, "key-file", "", "`FILE` that holds the backup key")
	c.Flags().StringVar(&snapshot, "snapshot", "", "With a recovery file: use the backup run that made the snapshot with this `ID`")
	c.Flags().BoolVar(&options.Drill, "drill", false, "Run no scheduled jobs and send no notifications, as the original swarm still does")
	return c
}

// backupKey returns the key from file or the environment, or prompts for it.
func backupKey(file string, prompt io.Writer) (string, error) {
	if file != "" {
		key, err := cleantext.ReadFile(file)
		if err != nil {
			return "", fmt.Errorf("--key-file: %w", err)
		}
		return key, nil
	}
	if key := os.Getenv(backupKeyVariable); key != "" {
		return key, nil
	}
	stdin := int(os.Stdin.Fd())
	if !term.IsTerminal(stdin) {
		return "", fmt.Errorf("the backup key is required: give it with --key-file or $%s", backupKeyVariable)
	}
	fmt.Fprint(prompt, "Backup key: ")
	defer fmt.Fprintln(prompt)
	typed, err := term.ReadPassword(stdin)
	return string(typed), err
}

// printRestored prints conditions and not commands to start swarmd, because 'swarmctl cluster init --restore' shows
// these notes too, and starts swarmd itself.
func printRestored(out, notes io.Writer, r *node.Restored, drill, hasRepository bool, snapshot string) {
	fmt.Fprintf(notes, "Restored manager %s of swarm %s as of %s.\n", escape.Line(r.Hostname), escape.Line(r.ClusterID), r.Created.Format(time.RFC3339))
	switch {
	case drill:
		fmt.Fprintln(notes, "As a drill, it makes no backups, it has no receivers of notifications, and its scheduled jobs are suspended. Its other services run.")
	case r.OnWorker:
		fmt.Fprintln(notes, "It takes the place of this machine's worker. The machine keeps its data, and its services restart once swarmd runs. "+
			"The old manager must stay off.")
	default:
		fmt.Fprintf(notes, "All old managers must be stopped. Their nodes reconnect only if this one runs at %s or at another old manager's address.\n", escape.Line(r.Addr))
	}
	if hasRepository {
		command := "swarmctl volume restore --all"
		if snapshot != "" {
			command += " --snapshot " + snapshot
		}
		if r.OnWorker {
			fmt.Fprintf(notes, "'%s' then gets the data of the lost machines back.\n", command)
		} else {
			fmt.Fprintf(notes, "If the nodes are lost too, any address will do, and '%s' gets their data back once swarmd runs.\n", command)
		}
	}
	if needsEngineFlag(r, os.Getenv) {
		fmt.Fprintln(notes, "The manager was paired with a Docker Engine, so swarmd must run with --engine.")
	}
	switch {
	case r.Expired && r.ExternalCA:
		fmt.Fprintln(notes, "Warning: the manager's certificate has expired, and only the external CA can renew it. Nodes cannot connect until then. Have the CA accept the expired client certificate, or use a newer backup.")
	case r.Expired:
		fmt.Fprintln(notes, "The manager's certificate has expired. swarmd renews it when it starts.")
	case r.ExternalCA:
		fmt.Fprintln(notes, "The swarm uses an external CA, which must be reachable to add nodes and renew certificates.")
	}
	printAccess(notes, r)
	if !r.UnlockKey.IsZero() {
		fmt.Fprintln(notes, "Autolock is on. The manager needs the unlock key from the time of the backup:")
		fmt.Fprintln(out, r.UnlockKey.Reveal())
	}
}

// printAccess says who has access to the restored swarm.
func printAccess(notes io.Writer, r *node.Restored) {
	if !r.Withdrawn.Recorded {
		printList(notes, "Warning: these users have access again, with the rights that they had then:", r.Users)
		if r.Users != "" {
			fmt.Fprintln(notes, "Repeat every 'swarmctl user rm', 'user update' and 'user renew' since the backup. "+
				"They cannot connect while swarmd runs without --listen-user-api.")
		}
		fmt.Fprintln(notes, "The join tokens and dashboard tokens of that time are valid again: repeat any later rotation or revocation. "+
			"Also repeat any later 'swarmctl node rm'.")
		return
	}
	heading := "Access that was withdrawn after the backup stays withdrawn:"
	if r.Withdrawn.Unreadable != "" {
		fmt.Fprintf(notes, "Warning: the record of later withdrawals of access cannot be read: %s.\n", escape.Line(r.Withdrawn.Unreadable))
		heading = "All access is therefore withdrawn. Give it back with 'swarmctl user create' and 'swarmctl ui token':"
	}
	printList(notes, heading, r.Withdrawn.Changes)
	if r.Withdrawn.Unreadable != "" {
		fmt.Fprintln(notes, "All nodes of that time are members: repeat any later 'swarmctl node rm'.")
	}
	printList(notes, "These users have access:", r.Users)
	if r.Withdrawn.Changes == "" {
		fmt.Fprintln(notes, "The repository records no withdrawal of access after this backup. "+
			"Repeat any that you made while the backups were off or their storage was unreachable.")
	}
}

// printList prints some lines below a heading, or nothing if there are none.
func printList(w io.Writer, heading, lines string) {
	if lines == "" {
		return
	}
	fmt.Fprintln(w, heading)
	for line := range strings.SplitSeq(lines, "\n") {
		fmt.Fprintln(w, " ", escape.Line(line))
	}
}

// needsEngineFlag reports whether the user has to add --engine. A surviving worker has it already, and
// 'swarmctl cluster init' sets it.
func needsEngineFlag(r *node.Restored, getenv func(string) string) bool {
	return r.Paired && !r.OnWorker && getenv(hostsetup.StartsSwarmdVariable) == ""
}
