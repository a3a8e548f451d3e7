package cli

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api/skep"
	"skep/internal/access/uitoken"
	"skep/internal/sys/escape"
)

func newUICommand(a *app) *cobra.Command {
	token := newUITokenCommand(a)
	token.AddCommand(newUITokenListCommand(a), newUITokenRemoveCommand(a))
	return commandGroup("ui", "Open the dashboard, and manage its tokens", newUIOpenCommand(a), token)
}

func (c *connection) withTokens(f func(skep.DashboardTokensClient) error) error {
	return withClient(c, skep.NewDashboardTokensClient, f)
}

func newUITokenCommand(a *app) *cobra.Command {
	var name string
	var ttl time.Duration
	c := &cobra.Command{
		Use: "token", Short: "Create a token that logs in to the dashboard", Args: rejectUnknownCommand,
		Long: `Create a token that logs in to the dashboard, for someone who cannot run 'ui open'.

The token works on every manager that runs with --listen-ui, until it expires or is
revoked. It is printed only once. Its ID and a login link go to standard error.`,
		Example: "  swarmctl ui token\n  swarmctl ui token --name office-screen --ttl 720h",
		RunE: func(c *cobra.Command, _ []string) error {
			return a.conn.withTokens(func(tokens skep.DashboardTokensClient) error {
				r, err := tokens.CreateToken(c.Context(), &skep.CreateDashboardTokenRequest{Name: name, Ttl: durationpb.New(ttl)})
				if err != nil {
					return err
				}
				if a.format == "json" {
					return inspect(a.console, r, nil)
				}
				fmt.Fprintln(a.Out, r.Token)
				fmt.Fprintf(a.Err, "Token %s expires at %s.\n", r.Info.GetId(), r.Info.GetExpiresAt().AsTime().Format(time.RFC3339))
				switch node, _ := skep.NewLocalClient(a.conn.grpc).Status(c.Context(), &skep.StatusRequest{}); {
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

func newUITokenListCommand(a *app) *cobra.Command {
	var options listOptions
	supported := filters[*skep.DashboardToken]{"name": {match: func(t *skep.DashboardToken, v string) bool { return t.Name == v }}}
	c := &cobra.Command{
		Use: "ls", Aliases: []string{"list"}, Short: "List dashboard tokens", Args: arguments(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			return a.conn.withTokens(func(tokens skep.DashboardTokensClient) error {
				r, err := tokens.ListTokens(c.Context(), &skep.ListDashboardTokensRequest{})
				if err != nil {
					return err
				}
				now := time.Now()
				options.noTrunc = true // rm needs the whole ID
				return list(a.console, options, r.Tokens, listing[*skep.DashboardToken]{filters: supported, columns: []column[*skep.DashboardToken]{
					{"ID", (*skep.DashboardToken).GetId},
					{"NAME", (*skep.DashboardToken).GetName},
					{"CREATED", func(t *skep.DashboardToken) string { return age(now, t.CreatedAt) }},
					{"EXPIRES", func(t *skep.DashboardToken) string { return timeLeft(now, t.ExpiresAt) }},
				}})
			})
		},
	}
	addListFlags(c, &options, supported)
	return c
}

func newUITokenRemoveCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "rm ID…", Aliases: []string{"remove", "revoke"}, Short: "Revoke one or more dashboard tokens", Args: arguments(1, -1),
		Example: "  swarmctl ui token rm $(swarmctl ui token ls -q)",
		RunE: func(c *cobra.Command, ids []string) error {
			return a.conn.withTokens(func(tokens skep.DashboardTokensClient) error {
				var first error // a mistyped ID must not leave the other tokens valid
				for _, id := range ids {
					switch _, err := tokens.RevokeToken(c.Context(), &skep.RevokeDashboardTokenRequest{Id: id}); {
					case err == nil:
						fmt.Fprintln(a.Out, id)
					case first == nil:
						first = err
					default:
						a.printError(err)
					}
				}
				return first
			})
		},
	}
}
