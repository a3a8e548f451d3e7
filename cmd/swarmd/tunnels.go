package main

import (
	"log/slog"

	"github.com/spf13/cobra"

	"skep/internal/network/encryption/encryptionnode"
	shared "skep/internal/state"
)

func tunnelsCommand() *cobra.Command {
	var firewallFile string
	open := func() *encryptionnode.Tunnel {
		return encryptionnode.Open(firewallFile, true, slog.New(slog.DiscardHandler))
	}
	c := &cobra.Command{
		Use: "tunnels", Short: "Restore or remove the WireGuard tunnels while swarmd is stopped", Args: cobra.NoArgs,
	}
	c.PersistentFlags().StringVar(&firewallFile, "firewall-file", shared.PackagedFirewallFile, "the `FILE` that swarmd was started with")
	c.AddCommand(&cobra.Command{
		Use: "restore", Short: "Set up the tunnels as swarmd has saved them", Args: cobra.NoArgs,
		Long: `Load the rules that drop unencrypted traffic, and then set up the tunnels to the saved
peers. The packaged swarmd-tunnels.service runs this command before Docker starts.`,
		Example: "  swarmd tunnels restore",
		RunE:    func(c *cobra.Command, _ []string) error { return open().Restore(c.Context()) },
	}, &cobra.Command{
		Use: "remove", Short: "Delete the tunnels, their rules and this machine's key", Args: cobra.NoArgs,
		Long: `Delete the tunnels, their rules and this machine's key. The other machines refuse its
unencrypted traffic until swarmd runs here again, or the node is removed. The package
runs this command when it is removed.`,
		Example: "  swarmd tunnels remove",
		RunE:    func(*cobra.Command, []string) error { return open().Remove() },
	})
	return c
}
