package command

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"syscall"

	"github.com/spf13/cobra"

	"skep/internal/access/remote"
)

// NewRelayCommand returns the hidden command that swarmctl runs over ssh to reach a server's control socket.
func NewRelayCommand(a *App) *cobra.Command {
	return &cobra.Command{
		Use: remote.RelayCommand, Short: "Connect standard input and output to the control socket",
		Hidden: true, Args: Arguments(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			path, err := findSocket(a.Conn.Flags.Socket, os.Getenv("SWARM_SOCKET"), os.Stat)
			if err != nil {
				return err
			}
			err = remote.Relay(c.Context(), path, a.In, a.Out)
			if errors.Is(err, fs.ErrPermission) && path == SystemSocket && os.Getuid() != 0 {
				relayAsRoot(c.Context())
			}
			return err
		},
	}
}

// relayAsRoot replaces this process with a relay that runs as root. It returns if sudo needs a password for that.
func relayAsRoot(ctx context.Context) {
	sudo, err := exec.LookPath("sudo")
	if err == nil && exec.CommandContext(ctx, sudo, "-n", "swarmctl", "version").Run() == nil {
		_ = syscall.Exec(sudo, []string{"sudo", "-n", "swarmctl", remote.RelayCommand, "--socket", SystemSocket}, os.Environ())
	}
}
