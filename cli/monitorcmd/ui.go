package monitorcmd

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/access/uitoken"
	"skep/internal/sys/escape"
)

// NewUICommand returns "swarmctl ui" and its subcommands.
func NewUICommand(a *command.App) *cobra.Command {
	token := newUITokenCommand(a)
	token.AddCommand(newUITokenListCommand(a), newUITokenRemoveCommand(a))
	return command.NewGroup("ui", "Open the dashboard, and manage its tokens", newUIOpenCommand(a), token)
}

func withTokens(c *command.Connection, f func(skep.DashboardTokensClient) error) error {
	return command.WithClient(c, skep.NewDashboardTokensClient, f)
}

func newUITokenCommand(a *command.App) *cobra.Command {
	var name string
	var ttl time.Duration
	c := &cobra.Command{
		Use: "token", Short: "Create a token that logs in to the dashboard", Args: command.RejectUnknownCommand,
		Long: `Create a token that logs in to the dashboard, for someone who cannot run 'ui open'.

The token works on every manager that runs with --listen-ui, until it expires or is
revoked. It is printed only once. Its ID and a login link go to standard error.`,
		Example: "  swarmctl ui token\n  swarmctl ui token --name office-screen --ttl 720h",
		RunE: func(c *cobra.Command, _ []string) error {
			return withTokens(a.Conn, func(tokens skep.DashboardTokensClient) error {
				r, err := tokens.CreateToken(c.Context(), &skep.CreateDashboardTokenRequest{Name: name, Ttl: durationpb.New(ttl)})
				if err != nil {
					return err
				}
				if a.Format == "json" {
					return output.Inspect(a.Console, r, nil)
				}
				fmt.Fprintln(a.Out, r.Token)
				fmt.Fprintf(a.Err, "Token %s expires at %s.\n", r.Info.GetId(), r.Info.GetExpiresAt().AsTime().Format(time.RFC3339))
				switch node, _ := skep.NewLocalClient(a.Conn.GRPC).Status(c.Context(), &skep.StatusRequest{}); {
				case node == nil: // the token is usable without a link
				case node.DashboardUrl == "":
					fmt.Fprintln(a.Err, "This manager has no --listen-ui, so use the token on one that has. "+
						"'swarmctl ui open' needs neither.")
				default:
					fmt.Fprintf(a.Err, "Log in at %s#token=%s\n", escape.Line(node.DashboardUrl), r.Token)
				}
				return nil
			})
		},
	}
	c.Flags().StringVar(&name, "name", "", "`NAME` that identifies the token in 'ui token ls'")
	c.Flags().DurationVar(&ttl, "ttl", uitoken.DefaultTTL, "Lifetime of the token, a `DURATION` from 1m to 8760h")
	return c
}

func newUITokenListCommand(a *command.App) *cobra.Command {
	var options output.ListOptions
	supported := output.Filters[*skep.DashboardToken]{"name": {Match: func(t *skep.DashboardToken, v string) bool { return t.Name == v }}}
	c := &cobra.Command{
		Use: "ls", Aliases: []string{"list"}, Short: "List dashboard tokens", Args: command.Arguments(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			return withTokens(a.Conn, func(tokens skep.DashboardTokensClient) error {
				r, err := tokens.ListTokens(c.Context(), &skep.ListDashboardTokensRequest{})
				if err != nil {
					return err
				}
				now := time.Now()
				options.NoTrunc = true // rm needs the whole ID
				return output.List(a.Console, options, r.Tokens, output.Listing[*skep.DashboardToken]{Filters: supported, Columns: []output.Column[*skep.DashboardToken]{
					{Title: "ID", Value: (*skep.DashboardToken).GetId},
					{Title: "NAME", Value: (*skep.DashboardToken).GetName},
					{Title: "CREATED", Value: func(t *skep.DashboardToken) string { return output.Age(now, t.CreatedAt) }},
					{Title: "EXPIRES", Value: func(t *skep.DashboardToken) string { return output.TimeLeft(now, t.ExpiresAt) }},
				}})
			})
		},
	}
	output.AddListFlags(c, &options, supported)
	return c
}

func newUITokenRemoveCommand(a *command.App) *cobra.Command {
	return &cobra.Command{
		Use: "rm ID…", Aliases: []string{"remove", "revoke"}, Short: "Revoke one or more dashboard tokens", Args: command.Arguments(1, -1),
		Example: "  swarmctl ui token rm $(swarmctl ui token ls -q)",
		RunE: func(c *cobra.Command, ids []string) error {
			return withTokens(a.Conn, func(tokens skep.DashboardTokensClient) error {
				var first error // a mistyped ID must not leave the other tokens valid
				for _, id := range ids {
					switch _, err := tokens.RevokeToken(c.Context(), &skep.RevokeDashboardTokenRequest{Id: id}); {
					case err == nil:
						fmt.Fprintln(a.Out, id)
					case first == nil:
						first = err
					default:
						a.PrintError(err)
					}
				}
				return first
			})
		},
	}
}
