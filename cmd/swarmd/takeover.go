package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"skep/internal/docker/takeover"
	"skep/internal/engine/localengine"
	"skep/internal/sys/escape"
)

func takeoverCommand() *cobra.Command {
	var socket, listen string
	var ignoreAuthorization bool
	check := &cobra.Command{
		Use: "check", Short: "Check whether Skep can take over a Docker swarm", Args: cobra.NoArgs,
		Long: `Check whether Skep can take over the swarm of the local Docker manager, and list the
tasks that would restart and this host's other containers that mount the Docker socket.
Nothing is changed. The exit status is 1 if there is a blocker.`,
		Example: "  swarmd takeover check --engine /var/run/docker.sock",
		RunE: func(c *cobra.Command, _ []string) error {
			if socket == "" {
				return errors.New("--engine is required: give the path of the Docker manager's socket, such as /var/run/docker.sock")
			}
			report, err := checkTakeover(c.Context(), socketPath(socket), ignoreAuthorization)
			if err != nil {
				return err
			}
			if l, err := net.Listen("tcp", listen); err != nil {
				report.Blockers = append(report.Blockers, err.Error()+": free the port, or choose another with --listen-remote-api")
			} else {
				l.Close()
			}
			return printTakeoverReport(c.OutOrStdout(), report)
		},
	}
	check.Flags().StringVar(&socket, "engine", "", "socket `PATH` of the local Docker manager")
	check.Flags().StringVar(&listen, "listen-remote-api", "0.0.0.0:4242", "`ADDRESS` that swarmd will listen on")
	ignoreAuthorizationFlag(check.Flags(), &ignoreAuthorization)
	c := &cobra.Command{
		Use: "takeover", Short: "Prepare to take over a Docker swarm", Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	c.AddCommand(check)
	return c
}

func ignoreAuthorizationFlag(f *pflag.FlagSet, value *bool) {
	f.BoolVar(value, "ignore-authorization-plugins", false,
		"allow a takeover although Skep's sockets bypass the managers' authorization plugins")
}

func checkTakeover(ctx context.Context, socket string, ignoreAuthorization bool) (report takeover.Report, err error) {
	local, err := localengine.New(socket)
	if err != nil {
		return report, err
	}
	defer func() { _ = local.Close() }()
	info, err := local.Info(ctx)
	if err != nil {
		return report, err
	}
	engine, err := takeover.Connect(ctx, info)
	if err != nil {
		return report, err
	}
	defer engine.Close()
	return engine.Check(ctx, local, ignoreAuthorization)
}

func printTakeoverReport(w io.Writer, r takeover.Report) error {
	fmt.Fprintf(w, "Every object converts (%s).\n", r.Summary)
	list := func(label string, findings []string) {
		for _, finding := range findings {
			fmt.Fprintf(w, "%s: %s\n", label, escape.Line(finding))
		}
	}
	if len(r.Restarts) == 0 {
		fmt.Fprintln(w, "No task will restart.")
	}
	list("Note", r.Notes)
	list("Restart", r.Restarts)
	list("Warning", r.Warnings)
	list("Blocker", r.Blockers)
	if len(r.Blockers) > 0 {
		return errors.New("the swarm cannot be taken over until the blockers are resolved")
	}
	fmt.Fprintln(w, "The swarm can be taken over.")
	return nil
}
