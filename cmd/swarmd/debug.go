package main

import (
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/spf13/cobra"

	"skep/internal/sys/vfs"
	"skep/node"
	"skep/raft/offline"
	"skep/raft/seal"
)

// debugOptions are the flags shared by the debug subcommands.
type debugOptions struct {
	stateDir, keyFile, format string
}

func debugCommand() *cobra.Command {
	var o debugOptions
	c := &cobra.Command{
		Use:   "debug",
		Short: "Inspect the state of a stopped manager",
		Long: `Inspect the raft log and snapshots of a stopped manager. These commands are
read-only. They redact secret and config data, environment values, registry
credentials, keys and tokens.

For a locked manager they prompt for the unlock key, unless --unlock-key-file or
$SWARM_UNLOCK_KEY is set.`,
		Example: `  swarmd debug log verify --state-dir /var/lib/swarmd
  swarmd debug snapshot dump --state-dir /var/lib/swarmd`,
		Args: noSuchCommand,
		RunE: help,
	}
	f := c.PersistentFlags()
	f.StringVarP(&o.stateDir, "state-dir", "d", defaultStateDir, "state `DIR` of the manager")
	f.StringVar(&o.keyFile, "unlock-key-file", "", "`FILE` with the swarm's unlock key, for a locked manager")
	f.StringVarP(&o.format, "output", "o", "text", "output `FORMAT`: text, or json (one object per line, with proto field names)")
	c.AddCommand(o.logCommand(), o.snapshotCommand())
	return c
}

// noSuchCommand rejects arguments to a command that only groups subcommands.
func noSuchCommand(c *cobra.Command, args []string) error {
	if len(args) > 0 {
		return fmt.Errorf("unknown command %q for %q\nSee '%s --help'", args[0], c.CommandPath(), c.CommandPath())
	}
	return nil
}

func help(c *cobra.Command, _ []string) error { return c.Help() }

// run returns a cobra handler that opens the raft directory and passes it to do.
func (o *debugOptions) run(do func(p *printer, d *offline.Dir) error) func(*cobra.Command, []string) error {
	return func(c *cobra.Command, _ []string) (err error) {
		if o.format != "text" && o.format != "json" {
			return fmt.Errorf("unknown output %q: choose text or json", o.format)
		}
		state, err := node.OpenOffline(o.stateDir)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, state.Close()) }()
		keys, err := raftKeys(state.CertificatesDir(), o.keyFile, c.ErrOrStderr())
		if err != nil {
			return err
		}
		p := newPrinter(c.OutOrStdout(), o.format == "json")
		err = do(p, offline.Open(vfs.OS(), state.RaftDir(), *keys.Write(), keys.Read()...))
		return errors.Join(err, p.flush())
	}
}

func (o *debugOptions) logCommand() *cobra.Command {
	c := &cobra.Command{Use: "log", Short: "Inspect the raft log", Args: noSuchCommand, RunE: help}
	start, end := uint64(0), uint64(math.MaxUint64)
	dump := &cobra.Command{
		Use:   "dump",
		Short: "Print the entries of the raft log",
		Long: `Print one line per entry: a summary as text, or the full entry as JSON. If the
log is damaged, the entries before the damage are printed, then the error.`,
		Example: `  swarmd debug log dump --state-dir /var/lib/swarmd --start 100 --end 200
  swarmd debug log dump -o json | jq 'select(.request.action[]?.service)'`,
		Args: cobra.NoArgs,
	}
	dump.RunE = o.run(func(p *printer, d *offline.Dir) error {
		if start > end {
			return fmt.Errorf("--start %d is after --end %d", start, end)
		}
		return dumpLog(p, dump.ErrOrStderr(), d, start, end)
	})
	dump.Flags().Uint64Var(&start, "start", start, "`INDEX` of the first entry to print")
	dump.Flags().Uint64Var(&end, "end", end, "`INDEX` of the last entry to print")
	dump.Flags().Lookup("end").DefValue = "0" // hides the default in the help
	verify := &cobra.Command{
		Use:   "verify",
		Short: "Check the integrity of the raft log",
		Long: `Decode every entry of the raft log and print a summary. If the log is damaged,
print the file and offset and exit with status 1. An incomplete final write is
normal after a crash: it is reported, but is not an error.`,
		Example: `  swarmd debug log verify --state-dir /var/lib/swarmd`,
		Args:    cobra.NoArgs,
		RunE:    o.run(verifyLog),
	}
	c.AddCommand(dump, verify)
	return c
}

func (o *debugOptions) snapshotCommand() *cobra.Command {
	c := &cobra.Command{Use: "snapshot", Short: "Inspect the raft snapshots", Args: noSuchCommand, RunE: help}
	var index uint64
	dump := &cobra.Command{
		Use:   "dump",
		Short: "Print the contents of a snapshot",
		Long: `Print the raft members and all objects in the newest snapshot, or in the one
selected by --index: a summary as text, or the full objects as JSON.`,
		Example: `  swarmd debug snapshot dump --state-dir /var/lib/swarmd
  swarmd debug snapshot dump --index 12000 -o json | jq 'select(.kind == "service")'`,
		Args: cobra.NoArgs,
		RunE: o.run(func(p *printer, d *offline.Dir) error { return dumpSnapshot(p, d, index) }),
	}
	dump.Flags().Uint64Var(&index, "index", 0, "`INDEX` of the snapshot (default: the newest)")
	verify := &cobra.Command{
		Use:   "verify",
		Short: "Check the integrity of the snapshots",
		Long: `Decode every snapshot and print a summary. If a snapshot is damaged, print the
file and offset and exit with status 1.`,
		Example: `  swarmd debug snapshot verify --state-dir /var/lib/swarmd`,
		Args:    cobra.NoArgs,
		RunE:    o.run(verifySnapshots),
	}
	c.AddCommand(dump, verify)
	return c
}

func dumpLog(p *printer, notes io.Writer, d *offline.Dir, start, end uint64) error {
	found, err := d.Log()
	p.row("INDEX", "TERM", "TYPE", "BYTES", "WHAT")
	for _, e := range found.Entries {
		if e.GetIndex() < start || e.GetIndex() > end {
			continue
		}
		decoded, decodeErr := offline.Decode(e)
		if decodeErr != nil {
			err = errors.Join(err, decodeErr)
		}
		p.entry(e, decoded, decodeErr)
	}
	if cut := found.Cut; cut != nil {
		fmt.Fprintf(notes, "Note: %s\n", describeTornWrite(cut))
	}
	return err
}

func verifyLog(p *printer, d *offline.Dir) error {
	found, err := d.Log()
	for _, e := range found.Entries {
		if _, decodeErr := offline.Decode(e); decodeErr != nil {
			err = errors.Join(err, decodeErr)
		}
	}
	p.verified(logReport(found), err)
	return err
}

// verifySnapshots checks every snapshot, continuing after errors.
func verifySnapshots(p *printer, d *offline.Dir) error {
	indexes, err := d.Snapshots()
	if err != nil {
		return err
	}
	if len(indexes) == 0 {
		p.verified(report{text: "no snapshots yet"}, nil)
	}
	var all error
	for _, index := range indexes {
		meta, state, err := d.Snapshot(index)
		p.verified(snapshotReport(d.SnapshotFile(index), index, meta, state), err)
		all = errors.Join(all, err)
	}
	return all
}

func dumpSnapshot(p *printer, d *offline.Dir, index uint64) error {
	if index == 0 {
		indexes, err := d.Snapshots()
		if err != nil {
			return err
		}
		if len(indexes) == 0 {
			return errors.New("there is no snapshot yet: all of the state is in the log, see 'swarmd debug log dump'")
		}
		index = indexes[0]
	}
	meta, state, err := d.Snapshot(index)
	if err != nil {
		return err
	}
	p.snapshot(meta)
	p.row("KIND", "ID", "NAME", "WHAT")
	for o := range offline.Objects(state) {
		p.object(o)
	}
	return nil
}

// damageLocation extracts the file and offset from a seal.DamageError.
func damageLocation(err error) (file string, offset int64, ok bool) {
	var damage *seal.DamageError
	if !errors.As(err, &damage) {
		return "", 0, false
	}
	return damage.File, damage.Offset, true
}
