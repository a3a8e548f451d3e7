package main

import (
	"fmt"
	"log/slog"
	"os"

	"github.com/spf13/cobra"

	"skep/internal/engine/localengine"
	"skep/internal/machine/enginestop"
)

func stopContainersCommand() *cobra.Command {
	var paired string
	c := &cobra.Command{
		Use: "stop-containers SOCKET", Short: "Stop this node's containers before its Docker Engine stops", Args: cobra.MinimumNArgs(1),
		Long: `Stop the tasks of the Docker Engine at SOCKET, each with its stop signal and grace
period, and wait for them. The swarm treats them as evicted. The engine gets no tasks
until it has restarted, or for two minutes beyond the longest grace period.
Until then, the containers of its tasks have other names, so that the engine does not
delete their files and logs.

The packaged swarmd-containers.service runs this command whenever systemd stops Docker.
It accepts the flags that swarmd was started with, and does nothing unless --engine
is that engine.`,
		Example:            "  swarmd stop-containers /run/docker.sock --engine /run/docker.sock",
		FParseErrWhitelist: cobra.FParseErrWhitelist{UnknownFlags: true},
		RunE: func(c *cobra.Command, args []string) error {
			paired = socketPath(paired)
			if !sameFile(socketPath(args[0]), paired) {
				fmt.Fprintf(c.ErrOrStderr(), "%s is not the socket of --engine, so no task is stopped\n", args[0])
				return nil
			}
			engine, err := localengine.New(paired)
			if err != nil {
				return err
			}
			defer func() { _ = engine.Close() }()
			log := slog.New(slog.NewTextHandler(c.ErrOrStderr(), nil))
			return enginestop.Stop(c.Context(), engine.Docker(c.Context()), log)
		},
	}
	c.Flags().StringVar(&paired, "engine", "", "socket `PATH` of the Docker Engine that swarmd is paired with")
	return c
}

func sameFile(a, b string) bool {
	first, errFirst := os.Stat(a)
	second, errSecond := os.Stat(b)
	return errFirst == nil && errSecond == nil && os.SameFile(first, second)
}
