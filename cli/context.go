package cli

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"skep/model"
)

func newContextCommand(a *app) *cobra.Command {
	return commandGroup("context", "Manage the swarms that swarmctl connects to",
		newContextCreateCommand(a), newContextListCommand(a), newContextUseCommand(a), newContextRemoveCommand(a))
}

func newContextCreateCommand(a *app) *cobra.Command {
	c := &cobra.Command{
		Use: "create NAME --server URL…", Short: "Store the servers of a swarm under a name", Args: arguments(1, 1),
		Long: `Store the servers of a swarm under a name.

A command uses the first server that is a manager with a leader. The takeover
commands, 'cluster leave' and 'cluster unlock' act on one node, and use only the
first server.`,
		Example: `  swarmctl context create prod -H ssh://root@m1.example.com -H ssh://root@m2.example.com
  swarmctl context create ci -H tcp://m1.example.com:4243 --cert-path ~/skep-users/ci`,
	}
	certPath := c.Flags().String("cert-path", "", "`DIR` with the certificate for tcp:// servers (env SWARM_CERT_PATH)")
	c.RunE = func(_ *cobra.Command, args []string) (err error) {
		stored := storedContext{Name: args[0], Servers: a.conn.flags.servers}
		if err := model.CheckName("context", stored.Name); err != nil {
			return err
		}
		if dir := cmp.Or(*certPath, os.Getenv("SWARM_CERT_PATH")); dir != "" {
			if stored.CertPath, err = filepath.Abs(dir); err != nil {
				return err
			}
		}
		parsed, err := parseTarget(stored.Servers, stored.CertPath)
		if err != nil {
			return err
		}
		for i, server := range parsed.servers {
			if server.IsHost() { // earlier releases read only the full URL
				stored.Servers[i] = server.String()
			}
		}
		err = editContexts(func(f *contextFile) error {
			if _, err := f.find(stored.Name); err == nil || stored.Name == defaultContext {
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

func newContextListCommand(a *app) *cobra.Command {
	type row struct {
		storedContext
		Current bool `json:"current"`
	}
	c := &cobra.Command{Use: "ls", Aliases: []string{"list"}, Short: "List contexts", Args: arguments(0, 0)}
	quiet := c.Flags().BoolP("quiet", "q", false, "Only display names")
	c.RunE = func(*cobra.Command, []string) error {
		file, err := loadContexts()
		if err != nil {
			return err
		}
		current := cmp.Or(a.conn.flags.context, os.Getenv("SWARM_CONTEXT"), file.Current, defaultContext)
		local := storedContext{Name: defaultContext, Servers: []string{"unix://" + systemSocket}}
		var items []row
		for _, stored := range append([]storedContext{local}, file.Contexts...) {
			items = append(items, row{stored, stored.Name == current})
		}
		a.warnContextOverridden("SWARM_SOCKET", "SWARM_HOST")
		switch {
		case *quiet:
			for _, item := range items {
				fmt.Fprintln(a.Out, item.Name)
			}
			return nil
		case a.format == "json":
			encoder := json.NewEncoder(a.Out)
			encoder.SetIndent("", "  ")
			return encoder.Encode(items)
		}
		return rows(a.console, items, []column[row]{
			{"NAME", func(r row) string {
				if r.Current {
					return r.Name + " *"
				}
				return r.Name
			}},
			{"SERVERS", func(r row) string { return strings.Join(r.Servers, ",") }},
			{"CERTIFICATE", func(r row) string { return r.CertPath }},
		})
	}
	return c
}

func newContextUseCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "use CONTEXT", Short: "Set the current context", Args: arguments(1, 1),
		Example: "  swarmctl context use prod\n  swarmctl context use default   # the local control socket",
		RunE: func(_ *cobra.Command, args []string) error {
			err := editContexts(func(f *contextFile) error {
				stored, err := f.find(args[0])
				f.Current = stored.Name
				if args[0] == defaultContext {
					return nil
				}
				return err
			})
			if err == nil {
				fmt.Fprintln(a.Out, args[0])
				a.warnContextOverridden("SWARM_SOCKET", "SWARM_HOST", "SWARM_CONTEXT")
			}
			return err
		},
	}
}

func newContextRemoveCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "rm CONTEXT…", Aliases: []string{"remove"}, Short: "Remove one or more contexts", Args: arguments(1, -1),
		Example: "  swarmctl context rm staging",
		RunE: func(_ *cobra.Command, names []string) error {
			err := editContexts(func(f *contextFile) error {
				for _, name := range names {
					if name == defaultContext {
						return fmt.Errorf("context %q is built in and cannot be removed", name)
					}
					if name == f.Current { // later commands would silently go to another swarm
						return fmt.Errorf("context %q is in use: select another with 'swarmctl context use'", name)
					}
					if _, err := f.find(name); err != nil {
						return err
					}
				}
				f.Contexts = slices.DeleteFunc(f.Contexts, func(c storedContext) bool {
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

func (c *console) warnContextOverridden(variables ...string) {
	for _, name := range variables {
		if os.Getenv(name) != "" {
			c.warn("$" + name + " is set and overrides the current context")
		}
	}
}
