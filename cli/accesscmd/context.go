package accesscmd

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"skep/cli/command"
	"skep/cli/output"
	"skep/model"
)

// NewContextCommand returns "swarmctl context" and its subcommands.
func NewContextCommand(a *command.App) *cobra.Command {
	return command.NewGroup("context", "Manage the swarms that swarmctl connects to",
		newContextCreateCommand(a), newContextListCommand(a), newContextUseCommand(a), newContextRemoveCommand(a))
}

func newContextCreateCommand(a *command.App) *cobra.Command {
	c := &cobra.Command{
		Use: "create NAME --server URL…", Short: "Store the servers of a swarm under a name", Args: command.Arguments(1, 1),
		Long: `Store the servers of a swarm under a name.

A command uses the first server that is a manager with a leader. The takeover
commands, 'cluster leave' and 'cluster unlock' act on one node, and use only the
first server.`,
		Example: `  swarmctl context create prod -H ssh://root@m1.example.com -H ssh://root@m2.example.com
  swarmctl context create ci -H tcp://m1.example.com:4243 --cert-path ~/skep-users/ci`,
	}
	certPath := c.Flags().String("cert-path", "", "`DIR` with the certificate for tcp:// servers (env SWARM_CERT_PATH)")
	c.RunE = func(_ *cobra.Command, args []string) (err error) {
		stored := command.StoredContext{Name: args[0], Servers: a.Conn.Flags.Servers}
		if err := model.CheckName("context", stored.Name); err != nil {
			return err
		}
		if dir := cmp.Or(*certPath, os.Getenv("SWARM_CERT_PATH")); dir != "" {
			if stored.CertPath, err = filepath.Abs(dir); err != nil {
				return err
			}
		}
		parsed, err := command.ParseTarget(stored.Servers, stored.CertPath)
		if err != nil {
			return err
		}
		for i, server := range parsed.Servers {
			if server.IsHost() { // earlier releases read only the full URL
				stored.Servers[i] = server.String()
			}
		}
		err = command.EditContexts(func(f *command.ContextFile) error {
			if _, err := f.Find(stored.Name); err == nil || stored.Name == command.DefaultContext {
				return fmt.Errorf("context %q already exists: choose another name", stored.Name)
			}
			f.Contexts = append(f.Contexts, stored)
			return nil
		})
		if err == nil {
			fmt.Fprintln(a.Out, stored.Name)
		}
		return err
	}
	return c
}

func newContextListCommand(a *command.App) *cobra.Command {
	type row struct {
		command.StoredContext
		Current bool `json:"current"`
	}
	c := &cobra.Command{Use: "ls", Aliases: []string{"list"}, Short: "List contexts", Args: command.Arguments(0, 0)}
	quiet := c.Flags().BoolP("quiet", "q", false, "Only display names")
	c.RunE = func(*cobra.Command, []string) error {
		file, err := command.LoadContexts()
		if err != nil {
			return err
		}
		current := cmp.Or(a.Conn.Flags.Context, os.Getenv("SWARM_CONTEXT"), file.Current, command.DefaultContext)
		local := command.StoredContext{Name: command.DefaultContext, Servers: []string{"unix://" + command.SystemSocket}}
		var items []row
		for _, stored := range append([]command.StoredContext{local}, file.Contexts...) {
			items = append(items, row{stored, stored.Name == current})
		}
		command.WarnContextOverridden(a.Console, "SWARM_SOCKET", "SWARM_HOST")
		switch {
		case *quiet:
			for _, item := range items {
				fmt.Fprintln(a.Out, item.Name)
			}
			return nil
		case a.Format == "json":
			encoder := json.NewEncoder(a.Out)
			encoder.SetIndent("", "  ")
			return encoder.Encode(items)
		}
		return output.PrintTable(a.Console, items, []output.Column[row]{
			{Title: "NAME", Value: func(r row) string {
				if r.Current {
					return r.Name + " *"
				}
				return r.Name
			}},
			{Title: "SERVERS", Value: func(r row) string { return strings.Join(r.Servers, ",") }},
			{Title: "CERTIFICATE", Value: func(r row) string { return r.CertPath }},
		})
	}
	return c
}

func newContextUseCommand(a *command.App) *cobra.Command {
	return &cobra.Command{
		Use: "use CONTEXT", Short: "Set the current context", Args: command.Arguments(1, 1),
		Example: "  swarmctl context use prod\n  swarmctl context use default   # the local control socket",
		RunE: func(_ *cobra.Command, args []string) error {
			err := command.EditContexts(func(f *command.ContextFile) error {
				stored, err := f.Find(args[0])
				f.Current = stored.Name
				if args[0] == command.DefaultContext {
					return nil
				}
				return err
			})
			if err == nil {
				fmt.Fprintln(a.Out, args[0])
				command.WarnContextOverridden(a.Console, "SWARM_SOCKET", "SWARM_HOST", "SWARM_CONTEXT")
			}
			return err
		},
	}
}

func newContextRemoveCommand(a *command.App) *cobra.Command {
	return &cobra.Command{
		Use: "rm CONTEXT…", Aliases: []string{"remove"}, Short: "Remove one or more contexts", Args: command.Arguments(1, -1),
		Example: "  swarmctl context rm staging",
		RunE: func(_ *cobra.Command, names []string) error {
			err := command.EditContexts(func(f *command.ContextFile) error {
				for _, name := range names {
					if name == command.DefaultContext {
						return fmt.Errorf("context %q is built in and cannot be removed", name)
					}
					if name == f.Current { // later commands would silently go to another swarm
						return fmt.Errorf("context %q is in use: select another with 'swarmctl context use'", name)
					}
					if _, err := f.Find(name); err != nil {
						return err
					}
				}
				f.Contexts = slices.DeleteFunc(f.Contexts, func(c command.StoredContext) bool {
					return slices.Contains(names, c.Name)
				})
				return nil
			})
			if err == nil {
				fmt.Fprintln(a.Out, strings.Join(names, "\n"))
			}
			return err
		},
	}
}
