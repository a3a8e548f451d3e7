package monitorcmd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
)

func newUIOpenCommand(a *command.App) *cobra.Command {
	return &cobra.Command{
		Use: "open", Short: "Open the dashboard in your browser", Args: command.Arguments(0, 0),
		Long: `Serve the dashboard on 127.0.0.1 until interrupted, and open it in your browser.

The pages travel over swarmctl's connection to a manager, through ssh or the control
socket, so the manager needs no setting and opens no port. The link that is printed
logs in, and stops working when the command ends.`,
		Example: "  swarmctl ui open\n  swarmctl ui open -H root@m2.example.com",
		RunE:    func(c *cobra.Command, _ []string) error { return openDashboard(c.Context(), a) },
	}
}

func openDashboard(ctx context.Context, a *command.App) error {
	conn, err := a.Conn.Dial()
	if err != nil {
		return err
	}
	relay := NewDashboardRelay(skep.NewDashboardPagesClient(conn), a.Conn.ErrorText)
	switch err := relay.Check(ctx); {
	case command.IsUnimplemented(err):
		return errors.New("this server does not send the dashboard to swarmctl: connect with ssh, not through a user port, " +
			"and if its swarmd is older than swarmctl, run 'swarmctl cluster upgrade'")
	case err != nil:
		return err
	}
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	origin := "http://" + listener.Addr().String()
	fmt.Fprintln(a.Out, origin+relay.LoginPath())
	fmt.Fprintln(a.Err, "This link opens the dashboard until you press Ctrl-C.")
	if output.IsTerminal(a.Out) {
		startBrowser(ctx, origin+relay.OneTimePath)
	}
	server := &http.Server{Handler: relay, ReadHeaderTimeout: 10 * time.Second}
	defer func() { _ = server.Close() }()
	defer context.AfterFunc(ctx, func() { _ = server.Close() })()
	if err := server.Serve(listener); ctx.Err() == nil {
		return err
	}
	return nil // interrupting is how this command ends
}

// startBrowser opens url if there is a desktop. A failure leaves the user with the printed link.
func startBrowser(ctx context.Context, url string) {
	opener := "xdg-open"
	if runtime.GOOS == "darwin" {
		opener = "open"
	} else if os.Getenv("DISPLAY") == "" && os.Getenv("WAYLAND_DISPLAY") == "" {
		return
	}
	// The opener may become the browser, which must outlast Ctrl-C.
	cmd := exec.CommandContext(context.WithoutCancel(ctx), opener, url)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if cmd.Start() == nil {
		_ = cmd.Process.Release()
	}
}
