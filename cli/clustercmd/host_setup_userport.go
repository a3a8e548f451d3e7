package clustercmd

import (
	"context"
	"fmt"
	"net"

	"skep/cli/command"
	"skep/internal/machine/hostsetup"
)

// openUserPort restarts a manager that was set up without its user port. That may break the connection to the swarm,
// so it comes after every other request.
func (s *hostSetup) openUserPort(ctx context.Context) error {
	if !s.userPort {
		return nil
	}
	port, open := s.host.UserPort()
	if s.host.Member() && !open {
		if s.announce("Restart swarmd with the user port"); s.dryRun {
			return nil
		}
		key, err := fetchUnlockKey(ctx, s.App)
		if err != nil {
			return err
		}
		if _, err := runStep(ctx, s.Conn, s.server, hostsetup.OpenUserPort(s.host, s.options, key)); err != nil {
			return command.Exitf(command.ExitFailed, "the user port of %s did not open: %v\nOnce that is repaired, run this command again.", s.server, err)
		}
	}
	if !s.dryRun {
		fmt.Fprintf(s.Out, "The user port is tcp://%s. Allow it in your firewall, and see 'swarmctl user create --help'.\n",
			net.JoinHostPort(s.options.UserHost, port))
	}
	return nil
}
