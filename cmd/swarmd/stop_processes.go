package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"skep/agent/exec/process"
)

func stopProcessesCommand() *cobra.Command {
	var stateDir string
	c := &cobra.Command{
		Use: "stop-processes", Short: "Stop this node's process tasks before the machine shuts down", Args: cobra.NoArgs,
		Long: `Stop the process tasks that a stopped swarmd left running, each with its stop signal
and grace period, and wait for them. The swarm treats them as evicted.

The packaged swarmd-tasks.service runs this command at shutdown. It accepts the flags
that swarmd was started with, and ignores all but --state-dir.`,
		Example:            "  swarmd stop-processes --state-dir /var/lib/swarmd",
		FParseErrWhitelist: cobra.FParseErrWhitelist{UnknownFlags: true},
		RunE: func(c *cobra.Command, _ []string) error {
			if _, err := os.Stat(stateDir); errors.Is(err, fs.ErrNotExist) {
				fmt.Fprintf(c.ErrOrStderr(), "%s does not exist, so no task is stopped: check --state-dir\n", stateDir)
			}
			return process.StopAll(c.Context(), filepath.Join(stateDir, "tasks"))
		},
	}
	c.Flags().StringVarP(&stateDir, "state-dir", "d", defaultStateDir, "`DIR` with the node's persistent state")
	// Undeclared, "-ldebug" would be read as "-d ebug".
	c.Flags().StringP("log-level", "l", "", "ignored")
	c.Flags().Lookup("log-level").Hidden = true
	return c
}
