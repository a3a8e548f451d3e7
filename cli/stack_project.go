package cli

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"skep/api/skep"
	"skep/internal/project/compose"
)

// localNodeID returns the ID of the node on this machine. It waits while a new machine is being paired, because that
// changes the ID, and a service that is pinned to the first one would never start.
func (a *app) localNodeID(ctx context.Context) (string, error) {
	conn, err := a.conn.dial()
	if err != nil {
		return "", err
	}
	const patience, usualTime, interval = 15 * time.Second, 3 * time.Second, 100 * time.Millisecond
	limit, slow := time.After(patience), time.After(usualTime)
	for {
		node, err := skep.NewLocalClient(conn).Status(ctx, &skep.StatusRequest{})
		if !node.GetAwaitsPairing() {
			a.conn.node = node
			return node.GetNodeId(), err
		}
		select {
		case <-time.After(interval): // the next call notices a cancellation
		case <-slow:
			fmt.Fprintf(a.Err, "Waiting up to %s for this machine's Docker Engine to join the swarm\n", patience-usualTime)
		case <-limit:
			a.warn("this machine's Docker Engine has not joined the swarm, so a service that mounts a folder of the project cannot start; " +
				"see 'swarmctl cluster health' before you deploy one")
			return node.GetNodeId(), nil
		}
	}
}

// withProjectName lets a command do without its argument STACK in the folder of a Compose project.
func withProjectName(c *cobra.Command) *cobra.Command {
	verb, argument, _ := strings.Cut(c.Use, " ")
	c.Use = verb + " [" + argument + "]"
	check, run, name := c.Args, c.RunE, ""
	c.Args = func(c *cobra.Command, args []string) error {
		if len(args) == 0 {
			if name = compose.ProjectName(compose.Options{Env: os.Environ()}); name != "" {
				return nil
			}
		}
		return check(c, args)
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		if len(args) == 0 {
			args = []string{name}
		}
		return run(c, args)
	}
	return c
}
