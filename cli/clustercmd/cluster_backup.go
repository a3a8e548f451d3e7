package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"
	"golang.org/x/term"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/backup/backupkey"
	"skep/internal/sys/cleantext"
)

func newClusterBackupCommand(a *command.App) *cobra.Command {
	var keyFile, publicKey string
	c := &cobra.Command{
		Use: "backup FILE", Short: "Save the swarm's state to a file, without any volume", Args: command.Arguments(1, 1),
		Long: `Save an encrypted backup of the swarm's state, for 'swarmd restore'.
It saves no volume or folder: 'swarmctl backup init' sets up backups of those.

The backup holds all objects, including secrets and the CA key. FILE must not
exist; - means standard output. Unless a key is given, a new one is printed on
standard output. The backup cannot be restored without it.`,
		Example: "  swarmctl cluster backup first.backup > ~/backup.key\n  swarmctl cluster backup second.backup --key-file ~/backup.key",
	}
	c.Flags().StringVar(&keyFile, "key-file", "", "Encrypt with the backup key in `FILE`")
	c.Flags().StringVar(&publicKey, "public-key", "", "Encrypt with the public `KEY` (age1...) of a backup key")
	c.PostRun = func(*cobra.Command, []string) {
		fmt.Fprintln(a.Err, "This backup has the swarm's state, but no volume or folder. To save those, see 'swarmctl backup --help'.")
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		ctx, name := c.Context(), args[0]
		// An empty value, such as an unset shell variable, must not select a new key.
		switch hasFile, hasPublic := c.Flags().Changed("key-file"), c.Flags().Changed("public-key"); {
		case name == "":
			return errors.New("the name of the backup file is empty")
		case hasFile && hasPublic:
			return errors.New("--key-file and --public-key: give one of them")
		case hasFile:
			var err error
			if publicKey, err = readPublicKey(keyFile); err != nil {
				return fmt.Errorf("--key-file: %w", err)
			}
		case !hasPublic:
			return backupWithNewKey(ctx, a, name)
		}
		if name != "-" {
			return output.CreateFile(name, func(w io.Writer) error { return downloadBackup(ctx, a.Conn, w, publicKey) })
		}
		if out, ok := a.Out.(*os.File); ok && term.IsTerminal(int(out.Fd())) {
			return errors.New("cannot write a backup to a terminal: redirect the output, or give a file name")
		}
		return downloadBackup(ctx, a.Conn, a.Out, publicKey)
	}
	return c
}

// readPublicKey returns the public half of the secret key in file.
func readPublicKey(file string) (string, error) {
	text, err := cleantext.ReadFile(file)
	if err != nil {
		return "", err
	}
	key, err := backupkey.Parse(text)
	if err != nil {
		return "", err
	}
	return key.Recipient().String(), nil
}

func backupWithNewKey(ctx context.Context, a *command.App, name string) error {
	if name == "-" {
		return errors.New("a backup to standard output needs --key-file or --public-key")
	}
	key, err := backupkey.Generate()
	if err != nil {
		return err
	}
	if err := output.CreateFile(name, func(w io.Writer) error {
		if err := downloadBackup(ctx, a.Conn, w, key.Recipient().String()); err != nil {
			return err
		}
		// If the key cannot be printed, the backup is useless and must not be kept.
		_, err := fmt.Fprintf(a.Out, "# public key: %s\n%s\n", key.Recipient(), key)
		return err
	}); err != nil {
		return err
	}
	fmt.Fprintf(a.Err, "Saved %s. Store the key apart from it, and not on a manager: 'swarmd restore' needs both.\n", name)
	return nil
}

func downloadBackup(ctx context.Context, c *command.Connection, w io.Writer, publicKey string) error {
	conn, err := c.Dial()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := skep.NewBackupClient(conn).CreateBackup(ctx, &skep.BackupRequest{PublicKey: publicKey})
	if err != nil {
		return err
	}
	for {
		chunk, err := stream.Recv()
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case status.Code(err) == codes.Unimplemented:
			return errors.New("this manager does not support backups: upgrade it, or stop it and copy its state directory")
		case err != nil:
			return err
		}
		if _, err := w.Write(chunk.GetData()); err != nil {
			return err
		}
	}
}
