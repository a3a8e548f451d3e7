package accesscmd

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/images/logins"
	"skep/internal/sys/escape"
)

// NewRegistryCommand returns "swarmctl registry" and its subcommands.
func NewRegistryCommand(a *command.App) *cobra.Command {
	return command.NewGroup("registry", "Manage the logins with which nodes pull images",
		newRegistryLoginCommand(a), newRegistryListCommand(a), newRegistryLogoutCommand(a))
}

func withRegistries(c *command.Connection, f func(skep.RegistriesClient) error) error {
	return command.WithClient(c, skep.NewRegistriesClient, f)
}

func newRegistryLoginCommand(a *command.App) *cobra.Command {
	var request skep.RegistryLoginRequest
	var fromStdin bool
	c := &cobra.Command{
		Use: "login HOST[/PREFIX]", Short: "Store a registry login in the swarm", Args: command.Arguments(1, 1),
		Long: `Check a login with its registry and store it in the swarm.

Every later pull of an image under HOST[/PREFIX] uses it, and no task restarts. Engines keep
a task's login on disk, so use a token that can only pull.`,
		Example: "  swarmctl registry login registry.example.com/shop -u deploy --password-stdin < token\n" +
			"  swarmctl registry login registry.example.com --helper ecr-login",
		RunE: func(c *cobra.Command, args []string) error {
			byPassword := request.Username != "" && fromStdin && request.Helper == ""
			byHelper := request.Helper != "" && request.Username == "" && !fromStdin
			if !byPassword && !byHelper {
				return command.UsageError(c, errors.New("specify either --username and --password-stdin, or --helper"))
			}
			if request.Scope = args[0]; byPassword {
				password, err := a.ReadInput("-", logins.MaxPassword+len("\r\n"))
				if err != nil {
					return err
				}
				request.Password = strings.TrimRight(string(password), "\r\n")
			}
			return withRegistries(a.Conn, func(registries skep.RegistriesClient) error {
				r, err := registries.Login(c.Context(), &request)
				if err != nil {
					return err
				}
				if r.Unchecked != "" {
					a.Warn("the login was not checked: " + r.Unchecked)
				}
				if a.Format == "json" {
					return output.Inspect(a.Console, r, nil)
				}
				fmt.Fprintln(a.Out, "Stored the login for", escape.Line(r.Login.GetScope()))
				return nil
			})
		},
	}
	c.Flags().StringVarP(&request.Username, "username", "u", "", "`USER` to log in as")
	c.Flags().BoolVar(&fromStdin, "password-stdin", false, "Read the password or token from standard input")
	c.Flags().StringVar(&request.Helper, "helper", "",
		"`NAME` of the docker-credential-NAME program that supplies the login on the managers")
	return c
}

// listedLogin is a login as a row of a list, where its scope is its ID.
type listedLogin struct{ *skep.RegistryLogin }

func (l listedLogin) GetId() string { return l.Scope }

func newRegistryListCommand(a *command.App) *cobra.Command {
	type login = listedLogin
	var options output.ListOptions
	supported := output.Filters[login]{"name": {Match: func(l login, v string) bool { return strings.HasPrefix(l.Scope, v) }}}
	c := &cobra.Command{
		Use: "ls", Aliases: []string{"list"}, Short: "List stored registry logins", Args: command.Arguments(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			return withRegistries(a.Conn, func(registries skep.RegistriesClient) error {
				r, err := registries.ListLogins(c.Context(), &skep.ListRegistryLoginsRequest{})
				if err != nil {
					return err
				}
				var rows []login
				for _, l := range r.Logins {
					rows = append(rows, login{l})
				}
				now := time.Now()
				return output.List(a.Console, options, rows, output.Listing[login]{Filters: supported, Columns: []output.Column[login]{
					{Title: "REGISTRY", Value: login.GetScope},
					{Title: "USER", Value: login.GetUsername},
					{Title: "HELPER", Value: login.GetHelper},
					{Title: "STORED", Value: func(l login) string { return output.Age(now, l.StoredAt) }},
				}})
			})
		},
	}
	output.AddListFlags(c, &options, supported)
	return c
}

func newRegistryLogoutCommand(a *command.App) *cobra.Command {
	return &cobra.Command{
		Use: "logout HOST[/PREFIX]", Short: "Remove a stored registry login", Args: command.Arguments(1, 1),
		RunE: func(c *cobra.Command, args []string) error {
			return withRegistries(a.Conn, func(registries skep.RegistriesClient) error {
				_, err := registries.Logout(c.Context(), &skep.RegistryLogoutRequest{Scope: args[0]})
				if err == nil {
					fmt.Fprintln(a.Out, escape.Line(args[0]))
				}
				return err
			})
		},
	}
}
